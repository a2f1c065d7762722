using KvStore.Node.Execution;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The leader's state for one <see cref="EvictionGroup"/>: how much it has to evict, and whether a write may grow it.
/// Used only on the replication loop.
/// </summary>
/// <remarks>
/// Eviction starts at the limit. Writes go on up to 4 % above it, so they wait only if they outrun eviction. A group
/// that is far above its limit, because that was lowered, may grow by half of what it evicts.
/// </remarks>
internal sealed class SizeLimit(EvictionGroup group, StateMachine state)
{
    private const int SlackDivisor = 25;

    // Evicting a little more than necessary spares each write an entry of its own.
    private const int BatchDivisor = 100;
    private const long MaxBatchBytes = 1 << 20;

    // Small writes can use up the room whenever a large one is away to be executed again.
    private static readonly TimeSpan StarvationTimeout = TimeSpan.FromSeconds(1);

    private long _creditBytes; // What may be written beyond the slack.

    public EvictionGroup Group => group;

    public VictimQueue Victims { get; } = new(group);

    /// <summary>Whether a write waits for room. Later ones then wait too, so that they cannot starve it.</summary>
    public bool HasWaiters { get; set; }

    /// <summary>The size of the keys in the log tail.</summary>
    public long SizeBytes => Totals.SizeBytes;

    /// <summary>The size of the keys that may be evicted, if those with and without a TTL are alike.</summary>
    public long EvictableBytes => Totals is { Keys: > 0 } totals
        ? (long)((double)totals.SizeBytes * group.Policy.CountCandidates(totals) / totals.Keys)
        : 0;

    /// <summary>The number of keys that may be evicted.</summary>
    public long CandidateCount => group.Policy.CountCandidates(Totals);

    /// <summary>How many keys remain to be evicted for the quota, whatever the limit.</summary>
    public long OwedKeys { get; set; }

    private KeyCounts Totals => state.GetTotals(group.Databases);

    private bool IsEnforced => group.MaxBytes > 0 && state.HasExactSizes;

    private long SlackBytes => group.MaxBytes / SlackDivisor;

    /// <summary>Returns how much to evict now; zeros if nothing, or if nothing can be.</summary>
    public (long Bytes, long Keys) GetWanted()
    {
        var totals = Totals;
        var excessBytes = IsEnforced ? totals.SizeBytes - group.MaxBytes : 0;
        var candidateCount = group.Policy.CountCandidates(totals);
        OwedKeys = Math.Min(OwedKeys, candidateCount);
        if (excessBytes <= SlackBytes)
        {
            _creditBytes = 0;
        }

        var batchBytes = Math.Min(group.MaxBytes / BatchDivisor, MaxBatchBytes);
        return (excessBytes > 0 && candidateCount > 0 ? excessBytes + batchBytes : 0, OwedKeys);
    }

    /// <summary>Records that the last run of <see cref="VictimQueue.Evict"/> has been sequenced.</summary>
    public void OnEvicted()
    {
        Victims.OnEvicted();
        OwedKeys = Math.Max(0, OwedKeys - Victims.EvictedCount);
        _creditBytes = SizeBytes - group.MaxBytes > SlackBytes ? _creditBytes + (Victims.EvictedBytes / 2) : 0;
    }

    /// <summary>Decides whether a validated write may be logged now.</summary>
    /// <param name="waitTime">How long it has waited for eviction.</param>
    /// <param name="refusal">Why waiting would not help; null if it would, or if the write is admitted.</param>
    public bool TryAdmit(Transaction txn, SizeClaim claim, TimeSpan waitTime, out WriteResult.Rejected? refusal)
    {
        refusal = null;
        var (growthBytes, largestKeyBytes) = IsEnforced && !claim.IsExempt ? txn.MeasureWrites(group) : default;
        if (growthBytes <= 0)
        {
            return true;
        }

        if (largestKeyBytes > group.MaxBytes)
        {
            refusal = Refuse($"A key of {largestKeyBytes} bytes can never fit", "Write less, or raise it.");
            return false;
        }

        var totals = txn.Entry!.DeletesAll ? default : state.GetTotals(group.Databases, txn.Catalog);
        var excessBytes = totals.SizeBytes - group.MaxBytes;
        if (group.Policy.CountCandidates(totals) == 0)
        {
            if (excessBytes > claim.OverdraftShare * SlackBytes)
            {
                refusal = Refuse(
                    $"No key can be evicted under {group.Policy.Name}, and {totals.SizeBytes} bytes do not fit",
                    "Delete keys, raise it, or choose another policy.");
            }

            return refusal is null;
        }

        var fits = !HasWaiters && (excessBytes <= 0 || excessBytes + growthBytes <= SlackBytes);
        if (fits || !claim.CanWait || (claim.MayDouble && excessBytes + growthBytes <= group.MaxBytes))
        {
            return true;
        }

        var isStarving = waitTime >= StarvationTimeout && growthBytes > Math.Min(SlackBytes / 2, Limits.LargeBytes);
        if ((!HasWaiters && _creditBytes >= growthBytes) || (isStarving && _creditBytes >= 0))
        {
            _creditBytes -= growthBytes;
            return true;
        }

        return false;
    }

    /// <summary>Returns the result of a write that does not fit, with the name and the value of the limit.</summary>
    public WriteResult.Rejected Refuse(string problem, string remedy)
    {
        var parameter = new EvictionParameter(group.OwnDatabase, IsPolicy: false);
        return new WriteResult.Rejected($"{problem} into {parameter.Name}, which is {group.MaxBytes} bytes. {remedy}")
        {
            IsOutOfSpace = true,
            ExceedsSizeLimit = true,
        };
    }
}
