using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Machines, a network and a clock, which run on one thread and are determined by one seed.</summary>
internal sealed class World
{
    public const int DefaultMachineCount = 6;

    private readonly string[] _names;

    /// <param name="nodeCount">The number of machines that bootstrap the cluster.</param>
    /// <param name="spareCount">The number of further machines, which wait to be added.</param>
    /// <param name="sibling">Another shard, whose clock, counts and trace this one shares.</param>
    public World(
        int seed, bool isTracing, int nodeCount = DefaultMachineCount, int spareCount = 0, World? sibling = null)
    {
        Time = sibling?.Time ?? new();
        Counts = sibling?.Counts ?? new();
        TraceLines = sibling?.TraceLines ?? [];
        MachineCount = nodeCount + spareCount;
        _names = ["leader", .. Enumerable.Range(1, MachineCount - 1).Select(number => $"follower{number}")];
        Options = Options with { Nodes = _names[..nodeCount] };
        Random = new Random(seed);
        IsTracing = isTracing;
        Network = new SimulatedNetwork(this);
        Oracle = new Oracle(this);
        Divergences = new Divergences(this);
        Machines = [.. _names.Select((name, index) => new Machine(this, name, index) { Joins = index >= nodeCount })];
    }

    /// <summary>The name of the shard that this cluster is; empty without shards.</summary>
    public string Shard { get; init; } = "";

    public int MachineCount { get; }

    /// <summary>The source of all randomness, except for that of the plan and of each fault.</summary>
    public Random Random { get; }

    public VirtualTime Time { get; }

    public SimulatedNetwork Network { get; }

    public Oracle Oracle { get; }

    public Divergences Divergences { get; }

    public List<Machine> Machines { get; }

    /// <summary>The machines for which <see cref="IsMember"/> holds.</summary>
    public List<Machine> Members => Machines.FindAll(IsMember);

    /// <summary>The <see cref="Members"/> that are voters, or will be.</summary>
    public List<Machine> MembersWithoutReadReplicas =>
        Members.FindAll(machine => !Oracle.CommittedConfig.IsReadReplica(machine.Name));

    /// <inheritdoc cref="SimulationPlan.HasDistantNodes"/>
    public bool HasDistantNodes { get; set; }

    /// <summary>Whether a fault has nearly filled a disk at any time.</summary>
    public bool HasLackedSpace { get; set; }

    /// <summary>Whether a leader has accepted a membership change, so that <c>NODES</c> may be outdated.</summary>
    public bool HasChangedMembers { get; private set; }

    public SimulationCounts Counts { get; }

    /// <summary>The faults and log messages so far; empty unless <see cref="IsTracing"/> is set.</summary>
    public List<string> TraceLines { get; }

    public bool IsTracing { get; }

    /// <summary>The ID of the most recently bootstrapped cluster.</summary>
    public string ClusterId { get; set; } = "";

    /// <summary>The workloads that the seed enables.</summary>
    public IReadOnlySet<Workload> Workloads { get; init; } = new HashSet<Workload>();

    /// <summary>
    /// Further conditions of convergence, such as those of a workload. Each returns null if it holds, and otherwise
    /// what is still wrong.
    /// </summary>
    public List<Func<string?>> ConvergenceChecks { get; } = [];

    /// <summary>The continuous backups; null if the nodes write none.</summary>
    public BackupWorkload? Backups { get; set; }

    /// <summary>Whether the fault phase has ended, so that continuous faults must stop.</summary>
    public bool AreFaultsOver { get; set; }

    /// <summary>Whether any machine has had a <see cref="Machine.WallClockStep"/>.</summary>
    public bool HasClockSteps => ReplacedClockSteps.Count > 0;

    /// <summary>The values that <see cref="Machine.WallClockStep"/> has had on any machine, and until when.</summary>
    public List<(long UntilMs, TimeSpan Step)> ReplacedClockSteps { get; } = [];

    /// <summary>When a wrong wall clock was last corrected.</summary>
    public TimeSpan WallClocksCorrectedAt { get; set; }

    /// <summary>Whether workloads must stop starting new work.</summary>
    public bool IsStopping { get; set; }

    /// <summary>The options with which nodes start. The limits are small, so that short runs reach them.</summary>
    public ReplicaOptions Options { get; set; } = new()
    {
        NodeId = "",
        Nodes = [],
        MaxDelayMs = 0,
        WriteTimeout = TimeSpan.FromSeconds(3),
        MaxApplyEntries = 10,
        IdleCacheRetention = TimeSpan.FromMilliseconds(20),
        MinIndexingTime = TimeSpan.FromMilliseconds(20),
        Limits = new RaftLimits
        {
            MaxPendingEntries = 60,
            MaxPendingBytes = 20_000,
            MinWindowBytes = 1_500,
            SharedWindowBytes = 6_000,
            MaxMessageBytes = 400,
            RetainedLogBytes = 4_000,
            RetainedLogTime = TimeSpan.Zero,
            FragmentBytes = 100,
            MinWindowFragments = 2,
        },
    };

    /// <summary>The number of distinct keys that clients use.</summary>
    public int KeyCount { get; set; } = 5;

    /// <summary>Whether clients use several databases and binary keys, instead of text keys in database 0.</summary>
    public bool UsesDatabases { get; set; }

    /// <summary>The length of the members of sorted sets. With long ones, a set spans several leaves.</summary>
    public int MemberBytes { get; set; } = 1;

    /// <summary>The size of the cache with which nodes start.</summary>
    public long CacheBytes { get; set; } = NodeStore.DefaultCacheBytes;

    /// <summary>The maximum time between a response and the client's next request.</summary>
    public int MaxThinkTimeMs { get; set; } = 100;

    /// <summary>The maximum duration of an fsync.</summary>
    public double MaxSyncMs { get; set; } = 1;

    /// <summary>The maximum duration of work on a worker thread, such as reading a snapshot chunk.</summary>
    public int MaxBackgroundWorkMs { get; set; } = 20;

    /// <summary>The running leader with the highest term; null if there is none.</summary>
    public Machine? Leader => Machines.Where(machine => machine.IsLeader).MaxBy(machine => machine.Replica!.Raft.Term);

    public Machine GetMachine(string name) => Machines[Array.IndexOf(_names, name)];

    /// <summary>Whether a machine is in the committed configuration, or in one that may still be committed.</summary>
    public bool IsMember(Machine machine) =>
        (!HasChangedMembers && !machine.Joins) || Oracle.PossibleConfigs.Any(config => config.Contains(machine.Name));

    /// <summary>
    /// Whether the guarantees still hold if a machine's store is lost or damaged now. Every fault that harms a store
    /// asks this first.
    /// </summary>
    public bool CanLoseStore(Machine machine) =>
        Oracle.PossibleConfigs.All(config => IsWithinFaultBudget(config, alsoLost: machine));

    /// <summary>
    /// Whether a configuration tolerates the stores that are harmed. A committed entry may be on as few as S + 1 disks,
    /// and an election needs all but S voters, so at most S stores of each half may be harmed at once: none of 1 or 2,
    /// one of 3 or 4, two of 5 or 6, and so on.
    /// </summary>
    public bool IsWithinFaultBudget(ExpectedConfig config, Machine? alsoLost = null) =>
        config.CanDoWithout(name => name == alsoLost?.Name || IsHarmed(GetMachine(name), config));

    /// <summary>Asks a leader, on its loop, to add a machine.</summary>
    /// <returns>Whether the request was accepted.</returns>
    public bool AddMember(Replica leader, Machine machine, bool isReadReplica = false) => OnChangeRequested(
        $"add {machine.Name}{(isReadReplica ? " as a read replica" : "")}",
        leader,
        leader.RaftNode.AddMember(machine.Name, machine.Url, isReadReplica));

    /// <summary>Asks a leader, on its loop, to make a machine a voter.</summary>
    /// <returns>Whether the request was accepted.</returns>
    public bool PromoteMember(Replica leader, Machine machine) =>
        OnChangeRequested($"promote {machine.Name}", leader, leader.RaftNode.PromoteMember(machine.Name));

    /// <summary>Asks a leader, on its loop, to make a machine a read replica.</summary>
    /// <returns>Whether the request was accepted.</returns>
    public bool DemoteMember(Replica leader, Machine machine) =>
        OnChangeRequested($"demote {machine.Name}", leader, leader.RaftNode.DemoteMember(machine.Name));

    /// <summary>Asks a leader, on its loop, to remove a machine.</summary>
    /// <returns>Whether the request was accepted.</returns>
    public bool RemoveMember(Replica leader, Machine machine) =>
        OnChangeRequested($"remove {machine.Name}", leader, leader.RaftNode.RemoveMember(machine.Name));

    /// <summary>Returns one of the choices at random.</summary>
    public T Pick<T>(params ReadOnlySpan<T> choices) => Random.Pick(choices);

    /// <inheritdoc cref="PickMachine(System.Random)"/>
    public Machine PickMachine() => PickMachine(Random);

    /// <summary>Returns a random machine, which is usually a member.</summary>
    public Machine PickMachine(Random random)
    {
        var machine = Machines[random.Next(Machines.Count)];
        return IsMember(machine) || random.OneIn(4) ? machine : PickMachine(random);
    }

    /// <summary>Returns the <see cref="KeyName"/> of one of the keys that clients share.</summary>
    public string PickKey()
    {
        var number = Random.Next(KeyCount);
        if (!UsesDatabases)
        {
            return $"k{number}";
        }

        var key = number % 2 == 0 ? $"k{number}" : Pick(KeyName.BinaryKeys);
        return KeyName.Create(Random.Next(KeyName.DatabaseCount), key);
    }

    /// <summary>Returns a random whole number of milliseconds below a limit.</summary>
    public TimeSpan PickDuration(int maxMs) => Random.PickDuration(maxMs);

    /// <summary>Returns true with a probability of 1 / <paramref name="n"/>.</summary>
    public bool OneIn(int n) => Random.OneIn(n);

    /// <summary>Adds one occurrence of an event to <see cref="Counts"/>.</summary>
    public void Count(string name) => Counts.Increment(name);

    /// <summary>Adds a timestamped line to <see cref="TraceLines"/> if tracing is enabled.</summary>
    public void Trace(string message)
    {
        if (IsTracing)
        {
            TraceLines.Add($"{Time.Now.TotalSeconds,9:0.0000}  {(Shard is "" ? "" : $"[{Shard}] ")}{message}");
        }
    }

    // A learner becomes a voter only after its store has confirmed its promotion, so an empty store does no harm there.
    private static bool IsHarmed(Machine machine, ExpectedConfig config) => machine.IsDamaged
        || machine.MayGetRebuildGrant
        || Divergences.ReadStrayRow(machine) != "" // A snapshot can have copied it here.
        || (machine.IsAwaitingPromotion && config.Members.Any(
            member => member.NodeId == machine.Name && member is not { Role: MemberRole.Learner, StoreId: "" }));

    private bool OnChangeRequested(string request, Replica leader, MemberChangeRefusal? refusal)
    {
        Trace($"The operator asks {leader.Status.NodeId} to {request}: {refusal?.Reason ?? "accepted"}");
        Count($"membership change {refusal?.Kind.ToString() ?? "accepted"}");
        HasChangedMembers |= refusal is null;
        return refusal is null;
    }
}
