using KvStore.Node.Configuration;

namespace KvStore.Tests.Simulation;

/// <summary>How often what happened: a simulation in which nothing happens proves nothing.</summary>
internal sealed class SimulationCounts
{
    private readonly SortedDictionary<string, long> _counts = new(StringComparer.Ordinal);

    /// <summary>How often something happened.</summary>
    public long Get(string what) => _counts.GetValueOrDefault(what);

    public void Increment(string what, long times = 1) => _counts[what] = Get(what) + times;

    public void Add(SimulationCounts other)
    {
        foreach (var (what, times) in other._counts)
        {
            Increment(what, times);
        }
    }

    /// <inheritdoc />
    public override string ToString() => string.Join(", ", _counts.Select(count => $"{count.Key} {count.Value}"));
}

/// <summary>Six machines, a network and a clock, all on one thread and all out of one seed.</summary>
internal sealed class World
{
    private static readonly string[] Names =
        ["leader", "follower1", "follower2", "follower3", "follower4", "follower5"];

    public World(int seed, bool isTracing)
    {
        Random = new Random(seed);
        IsTracing = isTracing;
        Network = new SimulatedNetwork(this);
        Oracle = new Oracle(this);
        Machines = [.. Names.Select(name => new Machine(this, name))];
    }

    public Random Random { get; }

    public VirtualTime Time { get; } = new();

    public SimulatedNetwork Network { get; }

    public Oracle Oracle { get; }

    public List<Machine> Machines { get; }

    public SimulationCounts Counts { get; } = new();

    /// <summary>What happened, when it is noted.</summary>
    public List<string> TraceLines { get; } = [];

    public bool IsTracing { get; }

    /// <summary>The cluster that was founded last.</summary>
    public string ClusterId { get; set; } = "";

    /// <summary>Clients and faults begin nothing new.</summary>
    public bool IsStopping { get; set; }

    /// <summary>What every node is started with.</summary>
    public ReplicaOptions Options { get; set; } = new()
    {
        NodeId = "",
        Nodes = Names,
        MaxDelayMs = 0,
        WriteTimeout = TimeSpan.FromSeconds(3),
        MaxApplyEntries = 10,
        Limits = new RaftLimits
        {
            MaxPendingEntries = 60,
            MaxPendingBytes = 20_000,
            MaxInflightBytes = 1_500,
            MaxMessageBytes = 400,
            RetainedLogBytes = 4_000
        },
    };

    public int KeyCount { get; set; } = 5;

    public int MaxThinkTimeMs { get; set; } = 100;

    public double MaxSyncMs { get; set; } = 1;

    /// <summary>How long work on another thread takes at most, such as to read a part of a snapshot.</summary>
    public int MaxBackgroundWorkMs { get; set; } = 20;

    /// <summary>Who leads the newest term, as far as a running node says so.</summary>
    public Machine? Leader => Machines.Where(machine => machine.IsLeader).MaxBy(machine => machine.Replica!.Raft.Term);

    public ReplicaOptions GetOptions(string name) => Options with { NodeId = name };

    public Machine GetMachine(string name) => Machines.Find(machine => machine.Name == name)!;

    public T Pick<T>(params ReadOnlySpan<T> choices) => choices[Random.Next(choices.Length)];

    public void Count(string what) => Counts.Increment(what);

    public void Trace(string what)
    {
        if (IsTracing)
        {
            TraceLines.Add($"{Time.Now.TotalSeconds,9:0.0000}  {what}");
        }
    }
}
