using KvStore.Commands;
using KvStore.Node.Configuration;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>
/// Decides whether this shard serves a slot, and where its clients go otherwise. It exists only on the nodes of a
/// shard. Thread-safe.
/// </summary>
internal sealed class ShardRouter(ShardOptions options, NodeStore store)
{
    private volatile SetupReport _setup = SetupReport.Unchecked;

    public ShardOptions Options => options;

    /// <summary>The visible slot map; null until the shard has its slots.</summary>
    public SlotMap? Map => store.State.Visible.Catalog.Slots;

    /// <summary>What the last check of all shards has found.</summary>
    public SetupReport Setup
    {
        get => _setup is var setup && !(setup.PrecedesMap && Map is not null) ? setup : SetupReport.Unchecked;
        set => _setup = value;
    }

    /// <summary>Why this shard serves no keys, and what to change; null if it serves them.</summary>
    public string? Problem => FindProblem(Map);

    /// <summary>Returns why a node must not start with this store; null if it may.</summary>
    /// <param name="options">Null if the node has no <c>SHARD</c>.</param>
    public static string? FindMismatch(ShardOptions? options, SlotMap? map) =>
        map is null || map.Self == options?.Name
            ? null
            : $"The data is that of {map.Self}, but SHARD is '{options?.Name}'. Set SHARD={map.Self} and SHARDS as on "
                + "the shard's other nodes, or use another DATA_DIR.";

    /// <summary>Finds the shard that serves a slot.</summary>
    /// <param name="owner">Its address if it is another shard; otherwise null.</param>
    /// <returns>Why no shard is known to serve the slot; null if one is.</returns>
    public string? Locate(int slot, out ShardAddress? owner)
    {
        owner = null;
        var map = Map;
        if (FindProblem(map) is { } problem)
        {
            return problem;
        }

        var name = map!.GetOwner(slot);
        if (name == map.Self)
        {
            return null;
        }

        var fault = FindFault(name);
        owner = fault is null ? options.Find(name) : null;
        return fault;
    }

    /// <summary>Returns why clients must not be sent to another shard; null if they may.</summary>
    public string? FindFault(string shard) => options.Find(shard) is null
        ? $"{shard} has slots, but no address. Add it to SHARDS on the nodes of {options.Name}."
        : Setup.Faults.GetValueOrDefault(shard);

    /// <summary>Returns the error for a Redis request that this shard must not execute; null if it may.</summary>
    /// <param name="request">It must have as many arguments as the command accepts.</param>
    public string? Route(Command command, Arguments request)
    {
        var slot = RequestSlots.Find(command, request);
        if (slot == RequestSlots.Several)
        {
            return RequestSlots.CrossSlotError;
        }

        // A script, a listing or a flush uses keys without naming any.
        ShardAddress? owner = null;
        var usesKeys = command.Keys.IsMovable || command.Categories.HasFlag(AclCategories.Keyspace);
        var problem = slot != RequestSlots.None ? Locate(slot, out owner) : usesKeys ? Problem : null;
        return problem is not null ? $"CLUSTERDOWN {problem}"
            : owner is not null ? $"MOVED {slot} {owner.RedisAddress}"
            : RequestSlots.FindRefusal(command, request);
    }

    private string? FindProblem(SlotMap? map) => Setup.Problem ?? (map is null
        ? $"{options.Name} has no slots yet. It gets them once the primary endpoints of all shards answer."
        : FindMismatch(options, map));
}
