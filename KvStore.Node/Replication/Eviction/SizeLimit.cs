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

    // The keys of moving slots count toward the size but cannot be evicted, so waiting may be in vain.
    private static readonly TimeSpan MoveTimeout = TimeSpan.FromSeconds(5);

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
        _creditBytes = excessBytes > SlackBytes ? _creditBytes : 0;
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
    /// <param name="waitTime">How long the command has waited for eviction; null if it must not wait.</param>
    /// <param name="refusal">Why waiting would not help; null if it would, or if the write is admitted.</param>
    public bool TryAdmit(Transaction txn, TimeSpan? waitTime, out WriteResult.Rejected? refusal)
    {
        refusal = null;

        // A command such as RENAME or XACK can add a few bytes, and is not refused for that.
        var isLimited = IsEnforced
            && txn.Growth is { HasAddedData: true } or { HasAllowOomData: true } or { HasMovedKey: true };
        var (growthBytes, largestKeyBytes) = isLimited ? txn.MeasureWrites(group) : default;
        var isImport = txn.Entry is { SlotChange: not SlotChange.None };

        // Slots that have been handed over cannot go back, and no shard serves them until all their keys are here.
        var isCopyingAgain = txn.Catalog.Slots?.Move is { IsHandover: true, SourceIndex: 0 };
        if (growthBytes <= 0 || (isCopyingAgain && isImport))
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
            if (excessBytes > 0 && excessBytes > GetOverdraftBytes(txn))
            {
                refusal = Refuse(
                    $"No key can be evicted under {group.Policy.Name}, and {totals.SizeBytes} bytes do not fit",
                    "Delete keys, raise it, or choose another policy.");
            }

            return refusal is null;
        }

        // After a SWAPDB of its own, the excess is not one that eviction would see.
        var canWait = waitTime is not null && txn.Catalog == txn.Source.Catalog;
        if (!canWait || (!HasWaiters && (excessBytes <= 0 || excessBytes + growthBytes <= SlackBytes)))
        {
            return true;
        }

        // Eviction may find only keys of moving slots, and catches up when the move has ended. An import gets no
        // such allowance, because its keys may never become evictable.
        var hasForeignKeys = txn.Catalog.Slots is { HasForeignKeys: true };
        if (hasForeignKeys && !isImport && excessBytes + growthBytes <= group.MaxBytes)
        {
            return true;
        }

        var isStarving = waitTime >= StarvationTimeout && growthBytes > Math.Min(SlackBytes / 2, Limits.LargeBytes);
        if ((!HasWaiters && _creditBytes >= growthBytes) || (isStarving && _creditBytes >= 0))
        {
            _creditBytes -= growthBytes;
            return true;
        }

        if (waitTime >= MoveTimeout && hasForeignKeys)
        {
            var remedy = isImport ? "Raise it, and move them again." : "Raise it, or wait until the move has ended.";
            refusal = Refuse("The keys of moving slots do not fit", remedy);
            return false;
        }

        HasWaiters = true;
        return false;
    }

    // As under the quota, the workers of a full queue must be able to work it off, and allow-oom leaves them room.
    private long GetOverdraftBytes(Transaction txn) => txn switch
    {
        { ConsumesData: true } => SlackBytes,
        { Growth: { HasAllowOomData: true, HasAddedData: false } } => SlackBytes / 2,
        _ => 0,
    };

    private WriteResult.Rejected Refuse(string problem, string remedy)
    {
        var parameter = new EvictionParameter(group.OwnDatabase, IsPolicy: false);
        return new WriteResult.Rejected($"{problem} into {parameter.Name}, which is {group.MaxBytes} bytes. {remedy}")
        {
            IsOutOfSpace = true,
            ExceedsSizeLimit = true,
        };
    }
}
