using KvStore.Node.Configuration;

namespace KvStore.Tests.Simulation;

/// <summary>How often what happened: a simulation in which nothing happens proves nothing.</summary>
internal sealed class SimulationCounts
{
    private readonly SortedDictionary<string, long> _counts = new(StringComparer.Ordinal);

    /// <summary>How often something happened.</summary>
    public long Of(string what) => _counts.GetValueOrDefault(what);

    public void Count(string what, long times = 1) => _counts[what] = Of(what) + times;

    public void Add(SimulationCounts other)
    {
        foreach (var (what, times) in other._counts)
        {
            Count(what, times);
        }
    }

    /// <inheritdoc />
    public override string ToString() => string.Join(", ", _counts.Select(count => $"{count.Key} {count.Value}"));
}

/// <summary>Six machines, a network and a clock, all on one thread and all out of one seed.</summary>
internal sealed class World
{
    private static readonly string[] Names = ["leader", "follower1", "follower2", "follower3", "follower4", "follower5"];

    public World(int seed, bool isNoting)
    {
        (Random, IsNoting) = (new Random(seed), isNoting);
        (Network, Oracle) = (new Network(this), new Oracle(this));
        Machines = [.. Names.Select(name => new Machine(this, name))];
    }

    public Random Random { get; }

    public VirtualTime Time { get; } = new();

    public Network Network { get; }

    public Oracle Oracle { get; }

    public List<Machine> Machines { get; }

    public SimulationCounts Counts { get; } = new();

    /// <summary>What happened, when it is noted.</summary>
    public List<string> Notes { get; } = [];

    public bool IsNoting { get; }

    /// <summary>The cluster that was founded last.</summary>
    public string ClusterId { get; set; } = "";

    /// <summary>Clients and faults begin nothing new.</summary>
    public bool IsEnding { get; set; }

    /// <summary>What every node is started with.</summary>
    public ReplicaOptions Options { get; set; } = new()
    {
        NodeId = "",
        Nodes = Names,
        MaxDelayMs = 0,
        WriteTimeout = TimeSpan.FromSeconds(3),
        ApplyEntries = 10,
        Limits = new RaftLimits { OpenEntries = 60, OpenBytes = 20_000, SendBytes = 1_500, MessageBytes = 400, LogBytes = 4_000 },
    };

    public int Keys { get; set; } = 5;

    public int ThinkTimeMaxMs { get; set; } = 100;

    public double SyncMaxMs { get; set; } = 1;

    /// <summary>How long work on another thread takes at most, such as to read a part of a snapshot.</summary>
    public int ReadMaxMs { get; set; } = 20;

    /// <summary>Who leads the newest term, as far as a running node says so.</summary>
    public Machine? Leader => Machines.Where(machine => machine.IsLeading).MaxBy(machine => machine.Replica!.Raft.Term);

    public ReplicaOptions OptionsOf(string name) => Options with { NodeId = name };

    public Machine MachineOf(string name) => Machines.Find(machine => machine.Name == name)!;

    public T Pick<T>(params ReadOnlySpan<T> choices) => choices[Random.Next(choices.Length)];

    public void Count(string what) => Counts.Count(what);

    public void Note(string what)
    {
        if (IsNoting)
        {
            Notes.Add($"{Time.Now.TotalSeconds,9:0.0000}  {what}");
        }
    }
}
