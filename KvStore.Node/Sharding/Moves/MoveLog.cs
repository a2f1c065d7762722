using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>The log messages about moves of slots.</summary>
internal static partial class MoveLog
{
    [LoggerMessage(4901, LogLevel.Information, "{Shard} owns the slots {Slots}")]
    public static partial void SlotsOwned(this ILogger logger, string shard, IEnumerable<SlotRange> slots);

    [LoggerMessage(4903, LogLevel.Information, "Copying the slots {Slots} from {Source}")]
    public static partial void CopyStarted(this ILogger logger, SlotSet slots, string source);

    [LoggerMessage(4904, LogLevel.Information, "Handed the slots {Slots} over to {Target}")]
    public static partial void SlotsHandedOver(this ILogger logger, SlotSet slots, string target);

    [LoggerMessage(4905, LogLevel.Warning, "Canceled the move of slots. {Reason}")]
    public static partial void MoveCanceled(this ILogger logger, string reason);

    [LoggerMessage(4906, LogLevel.Information, "Waiting to assign or move slots. {Problem}")]
    public static partial void MoveWaiting(this ILogger logger, string problem);

    [LoggerMessage(4907, LogLevel.Warning, "Serving the slots {Slots}, whose loss the operator has accepted")]
    public static partial void SlotsWithoutData(this ILogger logger, SlotSet slots);
}
