using KvStore.Commands;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Sharding;

/// <summary>
/// Decides whether this shard serves a slot, and where its clients go otherwise. It exists only on the nodes of a
/// shard. Thread-safe.
/// </summary>
internal sealed class ShardRouter(ShardOptions options, NodeStore store, ReplicationLoop loop, TimeProvider time)
{
    // It covers a failover. Holding requests for longer would let a shard that is down stall the clients of this one.
    private static readonly TimeSpan MaxHoldTime = TimeSpan.FromSeconds(15);

    private readonly TaskCompletionSource _checked = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile SetupReport _setup = SetupReport.Unchecked;
    private volatile AddressBook _addresses = new(Map: null, options.Shards);
    private volatile Hold? _hold;
    private volatile Takeover? _takeover;

    /// <summary>The addresses in <c>SHARDS</c>, and then those of the other shards that the map names.</summary>
    public IReadOnlyList<ShardAddress> Addresses
    {
        get
        {
            var (map, known) = (Map, _addresses);
            return (ReferenceEquals(known.Map, map) ? known : _addresses = new(map, ListAddresses(map))).Shards;
        }
    }

    /// <summary>Whether requests may have to wait for the <see cref="FirstCheck"/>, or for a handover.</summary>
    public bool IsHoldingRequests => !FirstCheck.IsCompleted || IsHandingOver;

    /// <summary>
    /// Completes when this node has tried to reach all other shards once. Requests for keys wait for it, because the
    /// shard may have been replaced while it was down.
    /// </summary>
    public Task FirstCheck => _checked.Task;

    /// <summary>Whether the cluster counts on this shard's data; null before the <see cref="FirstCheck"/>.</summary>
    public bool? HasCurrentData => FirstCheck.IsCompleted
        ? LatestMap is { IsReplaced: false } map && IsConfirmed(map) && !Setup.IsDisputed
        : null;

    /// <summary>The slot map that writes see, which can be ahead of <see cref="Map"/>.</summary>
    public SlotMap? LatestMap => store.State.LogTail.Catalog.Slots;

    public ShardOptions Options => options;

    public ReaderDirectory Readers { get; } = new(options);

    /// <summary>The visible slot map; null until the shard has its slots.</summary>
    public SlotMap? Map => store.State.Visible.Catalog.Slots;

    /// <summary>Whether this shard belongs to the cluster. It is read for every request.</summary>
    /// <remarks>A shard joins in the entry that replaces its users, so read this first, and the users second.</remarks>
    public ShardMembership Membership => Map switch
    {
        null => ShardMembership.Joining,
        var map when !IsConfirmed(map) => ShardMembership.Joining,
        var map when map.IsReplaced || _setup.IsDisputed || IsRemoved(map) => ShardMembership.Former,
        _ => ShardMembership.Member,
    };

    /// <summary>What a client is told whose request is refused because of the <see cref="Membership"/>.</summary>
    public string NonMemberMessage =>
        Problem ?? $"{options.Name} is no member of the cluster. Connect to another shard.";

    /// <summary>What the last check of all shards has found.</summary>
    public SetupReport Setup
    {
        get => _setup is var setup && !(setup.PrecedesMap && Map is not null) ? setup : SetupReport.Unchecked;
        set
        {
            _setup = value;
            _checked.TrySetResult();
        }
    }

    /// <summary>The other shards that have been unreachable for longer than a failover takes.</summary>
    /// <remarks>Their clients are still redirected to them, because this is only one node's view.</remarks>
    public IReadOnlySet<string> FailedShards
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    } = new HashSet<string>();

    /// <summary>Why this shard serves no keys, and what to change; null if it serves them.</summary>
    public string? Problem => FindProblem(Map);

    private bool IsHandingOver => FindHandover() is not null;

    /// <summary>Returns whether a command can use keys without naming any, as a script or a listing does.</summary>
    public static bool UsesUnnamedKeys(Command command) =>
        command.Keys.IsMovable || command.Categories.HasFlag(AclCategories.Keyspace);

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

        if (_takeover is var (announced, at)
            && time.GetElapsedTime(at) < MaxHoldTime
            && announced.Slots.Contains(slot)
            && announced.Epoch > map.Find(slot).Epoch)
        {
            name = announced.Target;
        }

        return map.Move is { Phase: MovePhase.TakingOver } move && move.Slots.Contains(slot) && HasTimedOut(move)
            ? $"Slot {slot} is moving here from {move.Source}, which takes long. See kvstore status."
            : Locate(name, out owner);
    }

    /// <summary>Finds the address to which clients are sent for another shard.</summary>
    /// <returns>Why they must not be sent there; null if they may.</returns>
    public string? Locate(string shard, out ShardAddress? owner)
    {
        var fault = FindFault(shard);
        owner = fault is null ? FindAddress(shard) : null;
        return fault;
    }

    /// <summary>Returns the error for a command whose slot has moved since it was routed.</summary>
    public string Redirect(SlotMovedException moved) =>
        Locate(moved.Owner, out var owner) is { } fault
            ? $"CLUSTERDOWN {fault}"
            : $"MOVED {moved.Slot} {owner!.RedisAddress}";

    /// <summary>Waits for a limited time while a slot that the source may have given up is not here yet.</summary>
    /// <param name="slot">Null for a flush, which waits on both shards.</param>
    public Task WaitForHandoverAsync(int? slot)
    {
        if (FindHandover() is not { } move
            || (slot is { } number && (number < 0 || move.IsExport || !move.Slots.Contains(number))))
        {
            return Task.CompletedTask;
        }

        if (_hold is not { } hold || !hold.IsFor(move) || hold.TimedOut is { IsCompleted: true, Result: false })
        {
            _hold = hold = new Hold(move, loop.ReadWhenAsync(_ => !IsHandingOver, MaxHoldTime, _ => IsHandingOver));
        }

        return hold.TimedOut;
    }

    /// <summary>Sends the clients of slots that two other shards are handing over to the target.</summary>
    /// <remarks>
    /// The source would redirect them again, which StackExchange.Redis takes for an error. That client asks any shard
    /// while it is still connecting to a new one.
    /// </remarks>
    public void OnAnnounced(SlotMap other)
    {
        if (other.Move is not { IsExport: false } move)
        {
            return;
        }

        if (move is { Phase: MovePhase.TakingOver, IsInterrupted: false })
        {
            _takeover = new(move, time.GetTimestamp());
        }
        else if (move.Id == _takeover?.Move.Id)
        {
            _takeover = null;
        }
    }

    /// <summary>Lets the next attempt at a handover hold requests again, if the last one is over.</summary>
    public void OnMapChanged()
    {
        if (!IsHandingOver && _hold is { TimedOut.IsCompleted: true })
        {
            _hold = null;
        }
    }

    public ShardAddress? FindAddress(string shard) => Addresses.FirstOrDefault(address => address.Name == shard);

    /// <summary>Returns whether a shard belongs to the cluster. Without a map, all in the settings do.</summary>
    public bool IsMember(string shard) => Map?.Shards.Contains(shard) != false;

    /// <summary>Returns why clients must not be sent to another shard; null if they may.</summary>
    public string? FindFault(string shard) => LatestMap switch
    {
        { IsReplaced: true } map when shard == map.Self && IsConfirmed(map) => SetupReport.DescribeReplaced(shard),
        { } map when shard != map.Self && map.FindMember(shard) is { IsLost: true } =>
            $"{shard} is lost. To give its slots to the others, run kvstore shard recover {shard} --remove.",
        _ when FindAddress(shard) is null =>
            $"{shard} has no address. Add it to SHARDS on the nodes of {options.Name}.",
        _ => Setup.Faults.GetValueOrDefault(shard),
    };

    /// <summary>Returns the error for a Redis request that this shard must not execute; null if it may.</summary>
    /// <param name="request">It must have as many arguments as the command accepts.</param>
    public string? Route(Command command, Arguments request)
    {
        var slot = RequestSlots.Find(command, request);
        if (slot == RequestSlots.Several)
        {
            return RequestSlots.CrossSlotError;
        }

        ShardAddress? owner = null;
        var problem = slot != RequestSlots.None ? Locate(slot, out owner) : UsesUnnamedKeys(command) ? Problem : null;
        return problem is not null ? $"CLUSTERDOWN {problem}"
            : owner is not null ? $"MOVED {slot} {owner.RedisAddress}"
            : RequestSlots.FindRefusal(command, request);
    }

    // Unlike SlotMap.Shards, this allocates nothing for a member.
    private static bool IsRemoved(SlotMap map)
    {
        for (var i = 0; i < map.Members.Count; i++)
        {
            if (map.Members[i] is { IsRemoved: true } member && member.Name == map.Self)
            {
                return !map.HasSlots(map.Self);
            }
        }

        return false;
    }

    private string? FindProblem(SlotMap? map) => Setup.Problem ?? FindMismatch(options, map) ?? map switch
    {
        null => $"{options.Name} has no slots yet. It gets them once the primary endpoints of all shards answer.",
        _ when !IsConfirmed(map) =>
            $"{options.Name} is new or restored, and serves no keys yet. kvstore status shows what it waits for.",
        { IsReplaced: true } => SetupReport.DescribeReplaced(options.Name),
        _ => null,
    };

    // A new leader may not know yet that the start of the handover is committed.
    private SlotMove? FindHandover() => Map?.Move switch
    {
        { IsHandover: true } move => move,
        { IsImport: true } when LatestMap?.Move is { IsHandover: true } move => move,
        _ => null,
    };

    private bool IsConfirmed(SlotMap map) => map.ConfirmedBy == store.Log.HardState.ClusterId;

    private bool HasTimedOut(SlotMove move) =>
        _hold is { TimedOut: { IsCompleted: true, Result: true } } hold && hold.IsFor(move);

    // The addresses in a restored map may lead to the cluster whose backups these were.
    private List<ShardAddress> ListAddresses(SlotMap? map)
    {
        var members = map is not null && (map.IsCopy || IsConfirmed(map)) ? map.Members : [];
        var stored = members.Select(member => ShardOptions.TryParseAddress(member.Address)).OfType<ShardAddress>();
        return [.. options.Shards.UnionBy(stored, address => address.Name)];
    }

    private sealed record AddressBook(SlotMap? Map, IReadOnlyList<ShardAddress> Shards);

    private sealed record Takeover(SlotMove Move, long AnnouncedAt);

    private sealed record Hold(SlotMove Move, Task<bool> TimedOut)
    {
        public bool IsFor(SlotMove move) => move.Id == Move.Id && move.Attempt == Move.Attempt;
    }
}
