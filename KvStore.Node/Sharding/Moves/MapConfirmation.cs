using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>Finds out which slots a shard owns when it is new or restored, or when another has been lost.</summary>
/// <remarks>
/// First, all members must record the same incarnations, which cuts the replaced ones off from every move. Only then
/// does each act on the <see cref="SlotClaims"/>. See "Lost and restored shards" in Sharding/README.md.
/// </remarks>
internal sealed class MapConfirmation(MoveContext context)
{
    // An empty directory that is started again months later must not replace a shard because of an old command.
    private const long ConsentLifetimeMs = 120_000;

    /// <summary>Takes the next step.</summary>
    /// <param name="map">The committed map, which has an interrupted move or none.</param>
    /// <exception cref="MoveException">The shard has to wait for another, or for the operator.</exception>
    public async Task RunAsync(SlotMap map, CancellationToken cancellationToken)
    {
        if (map.IsConfirmed && !map.MemberNames.Contains(map.Self))
        {
            // It was removed when all slots had other owners, which no longer ask for its claims.
            var deletion = map.Move is { } move ? move with { Phase = MovePhase.Deleting } : null;
            await CommitAsync(map, map with { Move = deletion, AcceptedLoss = null });
            return;
        }

        if (map is { IsConfirmed: false, AcceptedLoss: not null }
            && context.Replica.NowMs > map.AcceptedAtMs + ConsentLifetimeMs)
        {
            await CommitAsync(map, map with { AcceptedLoss = null });
            return;
        }

        var survey = await ShardSurvey.RunAsync(context, map, cancellationToken);
        if (map.IsCopy && survey.Cluster.MemberNames.Except(map.MemberNames).Any())
        {
            // A shard that was added after this one had copied the map has no other address here.
            await CommitAsync(map, map with { Members = survey.Cluster.Members });
            return;
        }

        var claims = new SlotClaims([map, .. survey.Others]);
        if ((survey.FindError() ?? FindObjection(map, survey, claims)) is { } problem)
        {
            throw new MoveException(problem);
        }

        if (!map.IsConfirmed && WithIncarnations(map, survey) is var announced && announced != map)
        {
            // A restore of this shard alone must not bring back the users that have been deleted since.
            var settings = map is { OwnIncarnation: null, IsCopy: false }
                ? await ReadSettingsAsync(map, survey, cancellationToken)
                : null;
            await CommitAsync(map, announced, settings);
        }
        else if (survey.Others.Exists(other => other.AcceptedLoss?.Overlaps(map.AcceptedLoss) == true))
        {
            // Two operators have given the same slots to different shards. At least one of those sees that.
            await CommitAsync(map, map with { AcceptedLoss = SlotSet.Empty });
        }
        else if (FindDisagreement(map, survey) is { } disagreement)
        {
            throw new MoveException(disagreement);
        }
        else if (HasSameClaims(survey, await ShardSurvey.RunAsync(context, map, cancellationToken)))
        {
            await SettleAsync(map, claims.Settle(map), survey, cancellationToken);
        }
    }

    // This comes before a successor makes itself known, so its predecessor can still return.
    private static string? FindObjection(SlotMap map, ShardSurvey survey, SlotClaims claims)
    {
        if (!survey.Cluster.MemberNames.Contains(map.Self))
        {
            return $"{map.Self} is no member of the cluster that the other shards form. To add it, move its data "
                + "directories away, start it empty, and run kvstore shard add.";
        }

        var hasHadKeys = survey.Others.Exists(other => !other.IsCopy && other.HasSlots(map.Self));
        if (map is { IsCopy: true, OwnIncarnation: null, AcceptedLoss: null } && hasHadKeys)
        {
            return $"{map.Self} has started without its data. Start it on its data directories, or restore its "
                + $"backup. If there is neither, run kvstore shard recover {map.Self}.";
        }

        var lost = survey.Cluster.Members.FirstOrDefault(member => member.IsLost && map.HasSlots(member.Name));
        var name = survey.Others.Append(map).FirstOrDefault(other => other.IsCopy)?.Self
            ?? survey.Others.Prepend(map).FirstOrDefault(other => !other.IsConfirmed)?.Self
            ?? (lost is null ? map.Self : $"{lost.Name} --remove");
        return claims.Unclaimed.Count == 0
            ? null
            : $"No shard has the keys of the slots {claims.Unclaimed}. Restore a point that has them. If there is "
                + $"none, run kvstore shard recover {name}.";
    }

    private static string? FindDisagreement(SlotMap map, ShardSurvey survey)
    {
        if (survey.Others.Find(other => other is { IsConfirmed: false, OwnIncarnation: null }) is { } waiting)
        {
            return $"{waiting.Self} is new or restored, and not ready. kvstore status shows why.";
        }

        if (survey.Others.Find(other => !other.HasMembersOf(map)) is { } unaware)
        {
            return $"{unaware.Self} has yet to record the same shards as {map.Self}. If that lasts, start "
                + "all of its nodes, make sure that they reach all other shards, and run any interrupted kvstore shard "
                + "command again.";
        }

        var first = map.MemberNames.First();
        return map.IsConfirmed || survey.Survivor is not null || first == map.Self
            ? null
            : $"All shards have been restored, and {first} starts first.";
    }

    // Between two answers a slot can move, and seem to have no owner. Two equal rounds rule that out.
    private static bool HasSameClaims(ShardSurvey first, ShardSurvey second)
    {
        return first.Others.Select(WithoutProgress).SequenceEqual(second.Others.Select(WithoutProgress));

        static SlotMap WithoutProgress(SlotMap map) =>
            map.Move is { IsImport: true, IsInterrupted: false } ? map with { Move = null } : map;
    }

    // The survivors learn of a successor from its map. Shards that are restored together learn of each other here.
    private SlotMap WithIncarnations(SlotMap map, ShardSurvey survey)
    {
        var successors = survey.Others.Append(map).Select(other => other.OwnIncarnation).OfType<ShardMember>();
        var merged = (map with { Members = survey.Cluster.Members }).WithMembers(successors);
        if (merged.OwnIncarnation is not null)
        {
            return merged;
        }

        // A copy that only one outdated address leads to must not replace the shard that the others use.
        return survey.Misdirected is { } other
            ? throw new MoveException(
                $"{other} has yet to find these nodes at its address for {map.Self}. If they are to be the new "
                + $"{map.Self}, put their address in SHARDS on the nodes of {other}.")
            : merged.WithMembers(merged.FindMember(map.Self)!.CreateSuccessor(map.ClusterId, context.Address));
    }

    private async Task SettleAsync(
        SlotMap map, SlotMap settled, ShardSurvey survey, CancellationToken cancellationToken)
    {
        if (!map.IsConfirmed)
        {
            settled = settled with
            {
                ConfirmedBy = map.ClusterId,
                PendingFor = "",
                IsCopy = false,
                Generations = survey.Survivor?.Generations ?? [.. survey.Cluster.Generations, map.ClusterId],

                // The address of a removed shard may lead to the cluster whose backups these were.
                Members = [.. map.Members.Select(m => m.IsRemoved && !map.IsCopy ? m with { Address = "" } : m)],
            };
        }

        // The users can have changed again since a restored shard has made itself known.
        var isJoining = map.IsCopy || (!map.IsConfirmed && settled.HasGenerationOf(map));
        var settings = isJoining ? await ReadSettingsAsync(map, survey, cancellationToken) : null;
        await CommitAsync(map, settled, settings);
        var ranges = settled.GetRanges(map.Self);
        context.Log.SlotsOwned(map.Self, ranges);
        if (map.AcceptedLoss?.Where(settled.Owns) is { Count: > 0 } empty)
        {
            context.Log.SlotsWithoutData(empty);
        }

        await context.AnnounceAsync(settled, settled.MemberNames, cancellationToken);
    }

    // Without a survivor, a restored shard keeps its own, and an empty one takes those of a restored one.
    private async Task<ShardSettings?> ReadSettingsAsync(
        SlotMap map, ShardSurvey survey, CancellationToken cancellationToken)
    {
        var request = new ShardRequest { Type = ShardRequest.Types.Kind.Settings };
        return (survey.Survivor ?? survey.Others.Find(other => map.IsCopy && !other.IsCopy)) is { } example
            ? (await context.SendAsync(example.Self, map, request, cancellationToken)).Settings
            : null;
    }

    private Task<SlotMap?> CommitAsync(SlotMap expected, SlotMap next, ShardSettings? settings = null) =>
        context.ExecuteAsync((txn, map) =>
        {
            txn.PutSlots(map == expected ? next : throw MoveException.Conflict("The slot map has changed."));
            if (settings is not null && expected.IsCopy)
            {
                txn.ImportSettings(settings);
            }
            else if (settings is not null)
            {
                txn.ImportUsers(settings);
            }
        });
}
