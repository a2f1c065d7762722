using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>Finds out which slots a new or restored shard owns, before it serves any.</summary>
/// <remarks>
/// The shards' backups end at different moments, so a slot that was moving can have two <i>claims</i>: a shard that
/// owns it, or one that has handed it over and still has its rows. A shard that is serving keeps its slots. Among the
/// others, the higher epoch wins. Only a slot without a claim goes by the hints.
/// </remarks>
internal sealed class MapConfirmation(MoveContext context)
{
    /// <summary>Returns a map with the owners on which all shards will agree.</summary>
    /// <param name="own">An unconfirmed map, whose only move can be a handover.</param>
    /// <param name="others">The maps of all other shards at one moment.</param>
    public static SlotMap Reconcile(SlotMap own, IReadOnlyList<SlotMap> others)
    {
        SlotMap[] all = [own with { ConfirmedBy = "" }, .. others];

        // A handover ends at the bounds of a range, because its epoch is new.
        var bounds = all.SelectMany(map => map.Ranges).Select(range => range.First).ToHashSet();
        SlotRange? owner = null;
        var map = own.Assign(slot => owner = bounds.Contains(slot) ? FindOwner(all, slot) : owner!);
        var lost = new SlotSet(slot => !own.IsCopy && own.Owns(slot) && !map.Owns(slot));
        var deletion = lost.Count == 0
            ? null
            : new SlotMove("", own.Self, Target: "", lost, Epoch: 0, MovePhase.Deleting);
        return map.WithMembers(others.SelectMany(other => other.Members)) with { Move = own.Move ?? deletion };
    }

    /// <summary>Takes the next step toward a confirmed map.</summary>
    public async Task RunAsync(SlotMap map, CancellationToken cancellationToken)
    {
        // Between two answers a slot can move, and seem to have no claim. Two equal rounds rule that out.
        var others = await CollectAsync(map, cancellationToken);
        var again = await CollectAsync(map, cancellationToken);
        if (!others.SelectMany(other => other.Ranges).SequenceEqual(again.SelectMany(other => other.Ranges)))
        {
            return;
        }

        // The logs have diverged from those that a copy refers to. A source that has handed over offers again.
        var confirmed = Reconcile(map.Move is { Phase: MovePhase.HandedOver } ? map : map with { Move = null }, others);
        if (map.Move is { IsImport: true } move
            && (move.SourceIndex == 0 || move.Slots.Where(confirmed.Owns).Count == 0))
        {
            await context.ReplaceAsync(move, move with { Phase = MovePhase.Deleting });
            return;
        }

        if (confirmed.FindMember(map.Self) is { IsRemoved: true } && confirmed.HasSlots(map.Self))
        {
            throw new MoveException(
                $"{map.Self} has slots, but was removed later. Restore all shards to the same time.");
        }

        // A whole copy is kept if no shard has anything better.
        var deletion = map.Move is { IsImport: true } kept ? kept with { Phase = MovePhase.Deleting } : null;
        confirmed = confirmed with
        {
            ConfirmedBy = context.ClusterId,
            IsCopy = false,
            Move = confirmed.Move ?? deletion,
        };
        await ConfirmAsync(map, confirmed, others, cancellationToken);
    }

    private async Task ConfirmAsync(
        SlotMap map, SlotMap confirmed, List<SlotMap> others, CancellationToken cancellationToken)
    {
        var request = new ShardRequest { Type = ShardRequest.Types.Kind.Settings };
        var settings =
            map.IsCopy && others.Find(other => !other.IsCopy && confirmed.Shards.Contains(other.Self)) is { } example
                ? (await context.SendAsync(example.Self, map, request, cancellationToken)).Settings
                : null;
        if (!map.IsCopy)
        {
            // They may lead to the cluster whose backups these were.
            confirmed = confirmed with
            {
                Members = [.. confirmed.Members.Select(member => member with { Address = "" })],
            };
        }

        await context.ExecuteAsync((txn, current) =>
        {
            txn.PutSlots(current == map ? confirmed : throw MoveException.Conflict("The slot map has changed."));
            if (settings is not null)
            {
                txn.ImportSettings(settings);
            }
        });
        var ranges = confirmed.GetRanges(map.Self);
        context.Log.SlotsOwned(map.Self, ranges);
        if (!map.IsCopy && new SlotSet(slot => confirmed.Owns(slot) && !map.Owns(slot)) is { Count: > 0 } gained)
        {
            context.Log.SlotsWithoutData(gained);
        }
    }

    private static SlotRange FindOwner(SlotMap[] all, int slot)
    {
        var self = all[0].Self;
        var ordered = all.OrderBy(map => map.Find(slot).Shard, StringComparer.Ordinal).ToList();
        var latest = ordered.Select(map => map.Find(slot)).MaxBy(range => range.Epoch)!;
        var winner = ordered.Where(HasClaim)
            .MaxBy(map => (map.Owns(slot) && map.ConfirmedBy != "", map.Find(slot).Epoch, map.Owns(slot)));
        if (winner is { Move: { } handover } && !winner.Owns(slot))
        {
            // The target has yet to import the slot, which it does only for an epoch that is new to it.
            return handover.Target == self
                ? latest with { Shard = winner.Self, Epoch = handover.Epoch - 1 }
                : latest with { Shard = handover.Target, Epoch = handover.Epoch };
        }

        var range = winner?.Find(slot) ?? latest;
        var isDisputed = all.Any(map => map.Find(slot).Epoch >= range.Epoch && map.GetOwner(slot) != self);
        return range.Shard == self ? range with { Epoch = latest.Epoch + (isDisputed ? 1 : 0) } : range;

        // A handover no longer counts once its target has had the slot.
        bool HasClaim(SlotMap map) => !map.IsCopy && (map.Owns(slot)
            || (map.Move is { Phase: MovePhase.HandedOver } move
                && move.Slots.Contains(slot)
                && !all.Any(to =>
                    to.Self == move.Target && to.ConfirmedBy != "" && to.Find(slot).Epoch >= move.Epoch)));
    }

    // The answers can name shards that have been added or removed since.
    private async Task<List<SlotMap>> CollectAsync(SlotMap map, CancellationToken cancellationToken)
    {
        var others = new List<SlotMap>();
        var errors = new Dictionary<string, string?>();
        while (GetShards().FirstOrDefault(name => !errors.ContainsKey(name)) is { } shard)
        {
            try
            {
                var response = await context.SendAsync(shard, map, new ShardRequest(), cancellationToken);
                var isTwin = shard == map.Self && response.ClusterId != context.ClusterId;
                errors[shard] = isTwin ? $"The address of {shard} leads to other nodes. Correct SHARDS." : null;
                if (shard != map.Self && !response.Map.IsEmpty)
                {
                    others.Add(SlotMap.Parse(response.Map.Span));
                }
            }
            catch (MoveException e)
            {
                errors[shard] = e.Message;
            }
        }

        // A shard that was added after this one had copied the map has no other address here.
        var members = others.Where(other => other.ConfirmedBy != "").SelectMany(other => other.Members).ToList();
        if (map.IsCopy && map.WithMembers(members) != map)
        {
            await context.UpdateAsync(current => current == map ? map.WithMembers(members) : current);
            throw MoveException.Conflict("The shards of the cluster have changed.");
        }

        return GetShards().Select(shard => errors[shard]).FirstOrDefault(error => error is not null) is { } first
            ? throw new MoveException(first)
            : others;

        IEnumerable<string> GetShards()
        {
            var known = map.WithMembers(others.SelectMany(other => other.Members));
            var removed = known.Members.Where(member => member.IsRemoved).Select(member => member.Name);
            return known.Shards.Concat(map.IsCopy ? [] : context.ConfiguredShards).Except(removed).Union([map.Self]);
        }
    }
}
