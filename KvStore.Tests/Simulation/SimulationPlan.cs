using System.Buffers.Binary;
using System.Security.Cryptography;

namespace KvStore.Tests.Simulation;

/// <summary>What a seed simulates: the size of the cluster, the workloads, and the schedule of faults.</summary>
internal sealed record SimulationPlan
{
    public const int MinNodeCount = 1;
    public const int MaxNodeCount = 9;

    // The seeds of SimulationTests and ShrinkerTests end below this. SearchSimulationTests has its own.
    private const int LastSeedWithoutSearch = 10_000;

    /// <summary>The time during which faults are injected.</summary>
    public static readonly TimeSpan FaultPhaseDuration = TimeSpan.FromSeconds(60);

    // The classic plan is a yardstick for the simulation's speed, so nothing is added to these two lists.
    private static readonly Fault[] ClassicFaults =
    [
        Fault.Crash, Fault.PowerFailure, Fault.FailedSync, Fault.Wipe, Fault.Pause, Fault.Isolation, Fault.OneWayLink,
        Fault.Split, Fault.PausedReplication, Fault.SettingsChange, Fault.ClockJump, Fault.ClockDrift,
        Fault.LeaderChange,
    ];

    private static readonly Workload[] ClassicWorkloads =
    [
        Workload.LinearizableReads, Workload.SessionReads, Workload.LeaseReads, Workload.SortedSets,
        Workload.Expiration, Workload.IdempotentRetries, Workload.LongRunningCommands,
    ];

    public required int Seed { get; init; }

    /// <summary>Whether the plan was made by <see cref="CreateClassic"/>.</summary>
    public bool IsClassic { get; init; }

    /// <summary>Whether the plan was made by <see cref="CreateDisasters"/>.</summary>
    public bool HasDisasters { get; init; }

    /// <summary>The number of clusters. Each has the nodes, and a share of the faults.</summary>
    public int ShardCount { get; init; } = 1;

    /// <summary>The number of nodes that bootstrap the cluster.</summary>
    public required int NodeCount { get; init; }

    /// <summary>The number of further nodes that the operator can add.</summary>
    public int SpareCount { get; init; }

    /// <summary>The most nodes that can be outside an election quorum.</summary>
    public int MaxOutsideCount => ExpectedConfig.GetTolerance(NodeCount + SpareCount);

    public required IReadOnlySet<Workload> Workloads { get; init; }

    /// <summary>The kinds of fault that the seed enables. Shrinking does not change them.</summary>
    public required IReadOnlySet<Fault> Faults { get; init; }

    /// <summary>The faults to inject, in order.</summary>
    public required IReadOnlyList<PlannedFault> Schedule { get; init; }

    /// <summary>Whether the nodes retain so little log that any node that was down needs a snapshot.</summary>
    public bool HasShortLog { get; init; }

    /// <summary>
    /// Whether membership changes involve read replicas, connections break during snapshots, and windows can grow. It
    /// takes no random number, which would change the other seeds.
    /// </summary>
    public bool HasDistantNodes => !IsClassic && Seed % 2 == 1;

    /// <summary>Whether a <see cref="LivenessCheck"/> runs. Two nodes leave none outside a quorum.</summary>
    public bool HasLivenessPhase => Faults.Contains(Fault.Permanent) && MaxOutsideCount > 0;

    /// <summary>Varies the latencies, timeouts and requests, but not the parameters or the faults.</summary>
    public int Timing { get; init; }

    /// <summary>
    /// Plans a run of swarm testing (Groce et al., 2012), with a random subset of the faults and workloads. With all of
    /// them enabled, each would be rare, and some would undo what others need to build up.
    /// </summary>
    public static SimulationPlan Create(int seed)
    {
        var random = CreateRandom(seed);
        var nodeCount = random.OneIn(4) ? random.Pick(3, 5, 6) : random.Next(MinNodeCount, MaxNodeCount + 1);
        var faults = PickFaults(random, seed);
        var spareCount = faults.Contains(Fault.MembershipChange)
            ? Math.Min(random.Pick(1, 2, 3, 8), MaxNodeCount - nodeCount)
            : 0;
        return new SimulationPlan
        {
            Seed = seed,
            NodeCount = nodeCount,
            SpareCount = spareCount,
            Workloads = PickWorkloads(random, seed),
            Faults = faults,
            Schedule = CreateSchedule(random, faults, nodeCount + spareCount),
            HasShortLog = random.OneIn(faults.Contains(Fault.InterruptedSnapshots) ? 3 : 8),
        };
    }

    /// <summary>Plans a run of small shards, between which slots keep moving.</summary>
    public static SimulationPlan CreateSharded(int seed)
    {
        var plan = Create(seed);
        var random = CreateRandom(~seed);
        var nodeCount = random.Pick(1, 2, 3, 3, 3, 3, 4);
        return plan with
        {
            ShardCount = random.Pick(2, 2, 3),
            NodeCount = nodeCount,
            SpareCount = Math.Min(plan.SpareCount, 1),
            Workloads = plan.Workloads
                .Intersect([Workload.Backups, Workload.Eviction, Workload.StateComparison, Workload.FollowerReads])
                .ToHashSet(),
            Schedule = CreateSchedule(random, [.. plan.Faults], nodeCount),
        };
    }

    /// <summary>Plans a run in which shards are lost and restored. Its operator chooses the faults.</summary>
    public static SimulationPlan CreateDisasters(int seed) => new()
    {
        Seed = seed,
        HasDisasters = true,
        NodeCount = CreateRandom(seed).OneIn(5) ? 3 : 1,
        Workloads = new HashSet<Workload>(),
        Faults = new HashSet<Fault>(),
        Schedule = [],
    };

    /// <summary>Plans a run of six nodes under a fixed mix of faults and workloads.</summary>
    public static SimulationPlan CreateClassic(int seed)
    {
        var random = CreateRandom(seed);
        var hasShortLog = seed % 5 == 0;
        HashSet<Fault> faults =
        [
            .. ClassicFaults,
            .. Only(Fault.MessageLoss, when: random.OneIn(2)),
            .. Only(Fault.MessageDuplication, when: !random.OneIn(3)),
            .. Only(Fault.InterruptedSnapshots, when: hasShortLog),
        ];
        return new SimulationPlan
        {
            Seed = seed,
            IsClassic = true,
            NodeCount = World.DefaultMachineCount,
            Workloads = ClassicWorkloads.Concat(Only(Workload.Databases, when: random.OneIn(3))).ToHashSet(),
            Faults = faults,
            Schedule = CreateSchedule(random, faults, World.DefaultMachineCount),
            HasShortLog = hasShortLog,
        };
    }

    /// <inheritdoc />
    public override string ToString() => (ShardCount > 1 ? $"{ShardCount} shards of " : "")
        + $"{NodeCount} nodes{(SpareCount > 0 ? $", {SpareCount} spares" : "")}"
        + $"{(HasShortLog ? ", a short log" : "")} and the workloads [{string.Join(", ", Workloads.Order())}]";

    // The first numbers of consecutive seeds are correlated, and the world draws from the plain seed.
    private static Random CreateRandom(int seed)
    {
        var hash = SHA256.HashData(Encoding.ASCII.GetBytes($"{seed}"));
        return new Random(BinaryPrimitives.ReadInt32LittleEndian(hash));
    }

    private static T[] Only<T>(T item, bool when) => when ? [item] : [];

    // Follower reads and search take no random number, which would change the faults of the seeds that tests and docs
    // name.
    private static HashSet<Workload> PickWorkloads(Random random, int seed) =>
    [
        .. PickSubset(
            random,
            Enum.GetValues<Workload>().Except([Workload.FollowerReads, Workload.Search]),
            random.Pick(0.3, 0.6, 0.9)),
        .. Only(Workload.FollowerReads, when: seed % 3 == 2),
        .. Only(Workload.Search, when: seed > LastSeedWithoutSearch && seed % 7 == 0),
    ];

    // Nor do the steps of the clocks.
    private static HashSet<Fault> PickFaults(Random random, int seed) =>
    [
        .. PickSubset(random, Enum.GetValues<Fault>().Except([Fault.ClockSteps]), random.Pick(0.2, 0.5, 0.5, 0.9)),
        .. Only(Fault.ClockSteps, when: seed % 5 == 3),
    ];

    private static HashSet<T> PickSubset<T>(Random random, IEnumerable<T> items, double share) =>
        [.. items.Where(_ => random.NextDouble() < share)];

    private static List<PlannedFault> CreateSchedule(Random random, HashSet<Fault> faults, int nodeCount)
    {
        var schedule = new List<PlannedFault>();
        var kinds = FaultInjector.Kinds.Where(kind => faults.Contains(kind.Fault)).ToList();
        foreach (var kind in kinds.Where(kind => kind.Weight == FaultKind.Continuous))
        {
            Add(TimeSpan.Zero, kind.Fault);
        }

        var weighted = kinds.SelectMany(kind => Enumerable.Repeat(kind.Fault, kind.Weight)).ToArray();
        var maxIntervalMs = random.Pick(1_000, 4_000, 12_000);
        var at = random.PickDuration(maxIntervalMs);
        while (at < FaultPhaseDuration && weighted.Length > 0)
        {
            Add(at, random.Pick<Fault>(weighted));
            at += random.PickDuration(maxIntervalMs);
        }

        var outsideCoreCount = faults.Contains(Fault.Permanent) ? ExpectedConfig.GetTolerance(nodeCount) : 0;
        for (var i = 0; i < outsideCoreCount; i++)
        {
            Add(FaultPhaseDuration, Fault.Permanent);
        }

        return schedule;

        void Add(TimeSpan time, Fault kind) =>
            schedule.Add(new PlannedFault(schedule.Count + 1, time, kind, random.Next()));
    }
}
