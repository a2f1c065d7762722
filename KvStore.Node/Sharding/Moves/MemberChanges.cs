using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>Logs what the operator and the other shards say about the members of the cluster. Thread-safe.</summary>
/// <remarks>Its methods throw <see cref="MoveException"/>, and can be repeated.</remarks>
internal sealed class MemberChanges(MoveContext context)
{
    /// <summary>Logs what <see cref="ShardIdentity.Learn"/> takes from another shard's committed map.</summary>
    public async Task LearnAsync(SlotMap other)
    {
        if (context.LatestMap is { } own && own.Learn(other) != own)
        {
            await context.ExecuteAsync(Learn);
        }

        void Learn(Transaction txn, SlotMap map)
        {
            var learned = map.Learn(other);
            var isBack = learned.FindMember(map.Self) is { IsRemoved: false } self
                && self.Version > map.FindMember(map.Self)?.Version
                && !map.HasSlots(map.Self);
            if (isBack && map.Move is not null)
            {
                // It first ends the move from before its removal.
                var others = learned.Members.Where(member => member.Name != map.Self);
                txn.PutSlots((learned with { Members = map.Members }).WithMembers(others));
                return;
            }

            txn.PutSlots(learned);
            if (isBack)
            {
                txn.Rejoin();
            }
        }
    }

    /// <summary>Adds a shard without slots, and tells the other shards.</summary>
    /// <param name="address">Its entry in <c>SHARDS</c>.</param>
    public Task AddAsync(string name, string address, CancellationToken cancellationToken) => ChangeAsync(
        map => (map.FindMember(name) ?? new ShardMember(name, "", IsRemoved: true)) switch
        {
            { IsRemoved: false } => map,
            _ when name == map.Self => throw MoveException.Conflict("Ask a shard that is a member."),
            var old => map.WithMembers(old with { Address = address, Version = old.Version + 1, IsRemoved = false }),
        },
        cancellationToken);

    /// <summary>Removes a shard without slots, and tells the other shards.</summary>
    public Task RemoveAsync(string name, CancellationToken cancellationToken) => ChangeAsync(
        map => map.FindMember(name) switch
        {
            null or { IsRemoved: true } => map,
            _ when map.HasSlots(name) || map.Move?.Source == name || map.Move?.Target == name =>
                throw MoveException.Conflict($"{name} has slots, or takes part in a move. Run kvstore shard remove."),
            var old => map.WithMembers(old with { Version = old.Version + 1, IsRemoved = true }),
        },
        cancellationToken);

    /// <summary>Removes a shard whatever slots it has. It stops for good if it returns.</summary>
    public Task DeclareLostAsync(string name) => context.UpdateAsync(map => map.WithLost(name) switch
    {
        _ when name == map.Self => throw MoveException.Conflict($"This is {name} itself. Ask the shards that remain."),

        // A restored shard must be able to tell this from a record in its backup, which can be outdated.
        { IsConfirmed: false, IsCopy: false, AcceptedLoss: null } next => Accept(next, SlotSet.Empty),
        var next => next,
    });

    /// <summary>Adds slots to the <see cref="SlotMap.AcceptedLoss"/>.</summary>
    public Task AcceptLossAsync(SlotSet slots) => context.UpdateAsync(map => Accept(map, slots));

    private SlotMap Accept(SlotMap map, SlotSet slots) => map with
    {
        AcceptedLoss = new SlotSet([.. slots.Ranges, .. map.AcceptedLoss?.Ranges ?? []]),
        AcceptedAtMs = context.Replica.NowMs,
    };

    private async Task ChangeAsync(Func<SlotMap, SlotMap> change, CancellationToken cancellationToken)
    {
        var changed = await context.UpdateAsync(change);
        await context.AnnounceAsync(changed, changed.MemberNames, cancellationToken);
    }
}
