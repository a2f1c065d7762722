using KvStore.Backup;
using KvStore.Node.Backups;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Runs the real <see cref="BackupAgent"/> on every node, and checks Recoverability by restoring random points.
/// </summary>
internal sealed class BackupWorkload
{
    private static readonly TimeSpan AttachInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(5);

    private readonly World _world;
    private readonly BackupOptions _options;
    private readonly Random _random;
    private readonly Dictionary<Machine, Process> _processes = [];
    private readonly List<RestoreResult> _restored = [];
    private long _windowStartMs; // The latest start of the retention window that any node can have computed.

    /// <param name="configure">Changes the options, whose sizes and times are scaled down.</param>
    public BackupWorkload(World world, Func<BackupOptions, BackupOptions> configure)
    {
        _world = world;
        _random = new Random(world.Random.Next());
        Storage = new SimulatedBackupStorage(world);
        _options = configure(new BackupOptions
        {
            Target = Storage.Contents,
            PruneInterval = TimeSpan.FromSeconds(10),
            SegmentBytes = 16_000,
            PartBytes = 300,
        });
        world.Backups = this;
        world.ConvergenceChecks.Add(FindDivergence);
        AttachAgents();
        world.Time.Schedule(CheckInterval, CheckPeriodically);
    }

    public SimulatedBackupStorage Storage { get; }

    /// <summary>The cluster's backups, without the objects that nothing may depend on.</summary>
    public BackupHistory History
    {
        get
        {
            var listing = Storage.Contents.List($"{_world.ClusterId}/");
            listing.RemoveAll(item => Storage.Unreliable.Contains(item.Name));
            return new BackupHistory(_world.ClusterId, listing);
        }
    }

    /// <summary>Starts the workload with random options. Call it before any node has started.</summary>
    public static BackupWorkload StartRandom(World world)
    {
        var limits = world.Options.Limits with { MaxUnarchivedLogBytes = world.Pick(1_000, 20_000, 1_000_000) };
        world.Options = world.Options with { Limits = limits };
        return new BackupWorkload(world, options => options with
        {
            SnapshotInterval = TimeSpan.FromSeconds(world.Pick(5, 15, 1_000)),
            Retention = TimeSpan.FromSeconds(world.Pick(3, 20, 1_000)),
            SegmentBytes = world.Pick(1_000, 16_000, 200_000),
            MaxSmallSegments = world.Pick(3, 10),
            PartBytes = world.Pick(100, 1_000, 10_000),
        });
    }

    /// <inheritdoc cref="FaultKind.Inject"/>
    public static string? DisturbStorage(FaultContext fault)
    {
        if (fault.World.Backups?.Storage is not { } storage)
        {
            return null;
        }

        storage.Fault = fault.Random.Pick<BackupStorageFault>(Enum.GetValues<BackupStorageFault>().AsSpan(1));
        fault.ScheduleRepair(() => storage.Fault = BackupStorageFault.None);
        return $"the backup target is {storage.Fault.ToString().ToLowerInvariant()}";
    }

    /// <summary>Returns the agent of a running node.</summary>
    public BackupAgent GetAgent(string name) => _processes[_world.GetMachine(name)].Agent;

    /// <summary>Restores a point, and has the oracle check the result.</summary>
    /// <exception cref="BackupException">The restore was refused.</exception>
    public RestoreResult Restore(RestorePoint point)
    {
        var disk = new MemoryDisk();
        RestoreResult result;
        using (var store = OpenStore(disk))
        {
            store.State.MinIngestRows = 3;
            var restore = new BackupRestorer(Storage.Contents, point, store).RunAsync(default);
            Assert.True(restore.IsCompleted);
            result = restore.GetAwaiter().GetResult();
        }

        using var reopened = OpenStore(disk);
        _world.Oracle.CheckRestored(reopened, point.Index ?? result.Index);
        _world.Count("backup restored");
        return result;
    }

    // A process is recognized by its replica, which also changes when a node reopens its store.
    private void AttachAgents()
    {
        foreach (var machine in _world.Machines)
        {
            var process = _processes.GetValueOrDefault(machine);
            if (process is { Run.IsFaulted: true })
            {
                process.Run.GetAwaiter().GetResult();
            }

            if (machine.Replica is { } replica && replica != process?.Replica)
            {
                _processes[machine] = StartProcess(machine, replica);
            }
        }

        _world.Time.Schedule(AttachInterval, AttachAgents);
    }

    private Process StartProcess(Machine machine, Replica replica)
    {
        var tasks = new SimulatedTasks(_world.Time, () => machine.Replica == replica);
        var retentionMs = (long)_options.Retention.TotalMilliseconds;
        var target = Storage.Connect(() => _windowStartMs = Math.Max(_windowStartMs, replica.NowMs - retentionMs));
        var agent = new BackupAgent(_options with { Target = target }, replica, tasks, _random, machine);
        var process = new Process(replica, agent);
        tasks.Schedule(TimeSpan.Zero, () => process.Run = agent.RunAsync(CancellationToken.None));
        return process;
    }

    // Allocating the tables of a full-sized cache would take longer than the restore.
    private NodeStore OpenStore(MemoryDisk disk) =>
        NodeStore.Open(new MemoryEngine(disk), nodeId: null, _random, cacheBytes: _world.CacheBytes);

    private void CheckPeriodically()
    {
        var history = History;
        var ranges = history.Ranges;

        // A leader that pauses just before it opens a snapshot gives it too late a time, which a later index reveals.
        var indexAtWindowStart = history.Snapshots.LastOrDefault(snapshot => snapshot.TimeMs <= _windowStartMs)?.Index;
        _restored.RemoveAll(
            point => point.Time.ToUnixTimeMilliseconds() <= _windowStartMs || point.Index < indexAtWindowStart);
        if (_restored.Find(point => !ranges.Any(new RestorePoint(Index: point.Index).IsIn)) is { } lost)
        {
            _world.Oracle.Fail($"Recoverability: index {lost.Index} was deleted within the retention window.");
        }

        if (ranges.Count > 0)
        {
            var range = ranges[_random.Next(ranges.Count)];
            RestoreIndex(_random.OneIn(3) ? range.LastIndex : _random.NextInt64(range.FirstIndex, range.LastIndex + 1));
        }

        _world.Time.Schedule(CheckInterval, CheckPeriodically);
    }

    private void RestoreIndex(long index)
    {
        try
        {
            _restored.Add(Restore(new RestorePoint(Index: index, ClusterId: _world.ClusterId)));
        }
        catch (BackupException e)
        {
            _world.Oracle.Fail($"Recoverability: index {index} is backed up, but the restore failed. {e.Message}");
        }
    }

    private string? FindDivergence()
    {
        var commitIndex = _world.Oracle.CommitIndex;
        if (History.Ranges is not [.., var range] || range.LastIndex < commitIndex)
        {
            return $"the backups have [{string.Join(", ", History.Ranges)}], but the commit index is {commitIndex}";
        }

        RestoreIndex(range.LastIndex);
        return null;
    }

    private sealed record Process(Replica Replica, BackupAgent Agent)
    {
        public Task Run { get; set; } = Task.CompletedTask;
    }
}
