using System.Diagnostics.Metrics;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>Tells operators of a move that does not advance, through the status and the metrics.</summary>
internal static class MoveHealth
{
    // It covers a failover. After this time, the target also stops holding the requests for the moving slots.
    private static readonly TimeSpan StallTimeout = TimeSpan.FromSeconds(15);

    /// <summary>Returns why a move needs attention, and what to do; null if it needs none.</summary>
    public static string? DescribeStall(SlotMove move, MoveContext context)
    {
        if (move is { IsInterrupted: true, Phase: not MovePhase.Deleting })
        {
            return context.TakeoverDuration < StallTimeout && context.WaitDuration < StallTimeout
                ? null
                : $"The move of slots from {move.Source} to {move.Target} cannot go on, because one of them was lost, "
                    + $"restored or replaced. See docs/how-to/recover.md#a-lost-shard. {context.Problem}".TrimEnd();
        }

        if (context.TakeoverDuration is var takeover && takeover >= StallTimeout)
        {
            return $"No shard may be serving the slots from {move.Source}, whose handover began "
                + $"{takeover.TotalSeconds:0} s ago. {context.Problem ?? "Their keys are still being copied."} "
                + "Keep both shards running and connected until it ends.";
        }

        if (context.WaitDuration is var wait && wait < StallTimeout)
        {
            return null;
        }

        var advice = move.Phase == MovePhase.Exporting ? " Correct that, or run kvstore shard cancel." : "";
        return $"A move of slots has waited for {wait.TotalSeconds:0} s. {context.Problem}{advice}";
    }

    /// <summary>Creates the gauges, which are 0 on a follower and without a move.</summary>
    public static void AddMetrics(Meter meter, MoveContext context)
    {
        meter.CreateObservableGauge(
            "kvstore.shard.moving_slots",
            () => FindMove()?.Slots.Count ?? 0,
            description: "The hash slots that are moving to or from this leader's shard.");
        meter.CreateObservableGauge(
            "kvstore.shard.move.waiting",
            () => FindMove() is null ? 0 : context.WaitDuration.TotalSeconds,
            unit: "s",
            description: "How long a problem has held the move of slots up.");
        meter.CreateObservableGauge(
            "kvstore.shard.handover",
            () => FindMove() is null ? 0 : context.TakeoverDuration.TotalSeconds,
            unit: "s",
            description: "How long the target of a move has been taking its slots over.");

        SlotMove? FindMove() => context.Replica.Status.IsLeader ? context.LatestMap?.Move : null;
    }
}
