using KvStore.Node.Execution;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>The exceptions that a <see cref="SizeLimit"/> has to make for a validated write.</summary>
/// <param name="IsExempt">Whether no limit applies.</param>
/// <param name="CanWait">Whether it can wait for eviction. If not, eviction follows it.</param>
/// <param name="OverdraftShare">The part of the slack that it may use if nothing can be evicted, from 0 to 1.</param>
/// <param name="MayDouble">Whether it need not wait until the size is twice the limit.</param>
internal readonly record struct SizeClaim(bool IsExempt, bool CanWait, double OverdraftShare, bool MayDouble)
{
    public static SizeClaim Of(PendingCommand command)
    {
        var txn = command.Transaction!;
        var isImport = txn.Entry!.SlotChange != SlotChange.None;

        // A command such as RENAME or XACK can add a few bytes, and is not refused for that.
        var addsData = txn.Growth is { HasAddedData: true } or { HasAllowOomData: true } or { HasMovedKey: true };

        // Slots that have been handed over cannot go back, and no shard serves them until all their keys are here.
        var isCopyingAgain = isImport && txn.Catalog.Slots?.Move is { IsHandover: true, SourceIndex: 0 };

        // A blocked command would lose its claim to the value that has woken it. After a SWAPDB of its own, the excess
        // is not one that eviction would see.
        var canWait = command.BlockingKeys is null && txn.Catalog == txn.Source.Catalog;

        // As under the quota, the workers of a full queue must be able to work it off, and allow-oom leaves them room.
        var overdraftShare = txn switch
        {
            { ConsumesData: true } => 1,
            { Growth: { HasAllowOomData: true, HasAddedData: false } } => 0.5,
            _ => 0,
        };

        // Eviction may find only keys of moving slots, and catches up when the move has ended. An import gets no such
        // allowance, because its keys may never become evictable.
        var mayDouble = !isImport && txn.Catalog.Slots is { HasForeignKeys: true };
        return new SizeClaim(IsExempt: !addsData || isCopyingAgain, canWait, overdraftShare, mayDouble);
    }
}
