using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>Converts the times in a consumer group, which are Unix time in RDB and cluster time in the store.</summary>
internal static class StreamTimes
{
    /// <summary>Returns a copy with an offset added to its time.</summary>
    public static PendingEntry Shift(this PendingEntry entry, long offsetMs) =>
        new(entry) { DeliveryTimeMs = ClockSteps.Shift(entry.DeliveryTimeMs, offsetMs) };

    /// <summary>Returns a copy with an offset added to its times.</summary>
    public static ConsumerState Shift(this ConsumerState state, long offsetMs) => new(state)
    {
        SeenTimeMs = ClockSteps.Shift(state.SeenTimeMs, offsetMs),
        ActiveTimeMs = ClockSteps.Shift(state.ActiveTimeMs, offsetMs),
    };
}
