namespace KvStore.Transport;

/// <summary>Finds the clients that hold much memory and hardly send or read. Not thread-safe.</summary>
/// <remarks>It counts checks rather than time, so a pause of this process does not count against a client.</remarks>
internal sealed class StallDetector(TimeProvider time)
{
    /// <summary>What a holder must transfer within <see cref="MaxIdleChecks"/>.</summary>
    public const int MinProgressBytes = 256 << 10;

    public const int MaxIdleChecks = 12;

    /// <summary>The time between two checks.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(250);

    private Dictionary<MemoryAccount, Progress> _progress = [];
    private long _checkedAt = time.GetTimestamp();

    public bool IsDue => time.GetElapsedTime(_checkedAt) >= Interval;

    /// <summary>Returns the holders that have stalled, largest first.</summary>
    /// <param name="wantedBytes">What another client is waiting for.</param>
    /// <param name="maxBytes">What all clients may hold once it has got that.</param>
    public List<MemoryAccount> Check(IEnumerable<MemoryAccount> holders, long wantedBytes, long maxBytes)
    {
        _checkedAt = time.GetTimestamp();
        var bySize = holders.ToLookup(holder => HoldsMuch(holder, wantedBytes));

        // Those that hold little are spared, unless they are so many that they alone leave no room.
        var small = bySize[false].Where(holder => GetWaitingBytes(holder) > MemoryBudget.ConnectionBytes);
        var isCrowded = bySize[false].Sum(GetWaitingBytes) + wantedBytes > maxBytes;
        _progress = bySize[true].Concat(isCrowded ? small : []).ToDictionary(holder => holder, Advance);
        var stalled = _progress.Where(pair => pair.Value.IdleChecks >= MaxIdleChecks).Select(pair => pair.Key);
        return [.. stalled.OrderByDescending(holder => holder.Bytes)];
    }

    /// <summary>Lets go of an account, which keeps its client alive.</summary>
    public void Forget(MemoryAccount account) => _progress.Remove(account);

    // How long commands take is not up to the client.
    private static long GetWaitingBytes(MemoryAccount holder) => holder.Bytes - holder.GetBytes(MemoryUse.Commands);

    // A subscriber or a blocked client may well be idle, so its state and its pipeline count only if they alone are
    // what the other client needs.
    private static bool HoldsMuch(MemoryAccount holder, long wantedBytes)
    {
        var stateBytes = holder.GetBytes(MemoryUse.State) + holder.GetBytes(MemoryUse.ReadAhead);
        var transferBytes = GetWaitingBytes(holder) - stateBytes;
        return transferBytes >= MinProgressBytes || stateBytes >= wantedBytes;
    }

    private Progress Advance(MemoryAccount holder)
    {
        var bytes = holder.TransferredBytes;
        return _progress.TryGetValue(holder, out var last) && bytes - last.TransferredBytes < MinProgressBytes
            ? last with { IdleChecks = last.IdleChecks + 1 }
            : new Progress(bytes, IdleChecks: 0);
    }

    private readonly record struct Progress(long TransferredBytes, int IdleChecks);
}
