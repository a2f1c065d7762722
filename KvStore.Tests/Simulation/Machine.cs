using KvStore.Node.Replication;
using KvStore.Storage;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Simulation;

/// <summary>
/// One node's machine: its disk, and its process when it runs. The turns are those of a node's loop, in virtual time.
/// </summary>
internal sealed class Machine(World world, string name) : IReplicaOutput, ILogger
{
    private readonly List<(PendingCommand Command, Action<WriteResult> Complete)> _clients = [];
    private readonly MachineTime _time = new(world.Time);
    private TimeSpan? _wakeAt;
    private TimeSpan _busyUntil;
    private TimeSpan _syncTime;
    private long _syncsBefore;

    public string Name { get; } = name;

    public MemoryDisk Disk { get; set; } = new();

    /// <summary>The running process; null while there is none.</summary>
    public Replica? Replica { get; private set; }

    /// <summary>What it keeps; null before its first process.</summary>
    public NodeStore? Store { get; private set; }

    public bool IsRunning => Replica is not null;

    /// <summary>Counts the processes.</summary>
    public int Incarnation { get; private set; }

    /// <summary>Whether the disk was empty once and does not vote yet.</summary>
    public bool HasNewDisk { get; set; } = true;

    /// <summary>The newest format that its program can read.</summary>
    public int Format { get; set; } = FormatVersions.Latest;

    /// <summary>How long its fsyncs take; null for as long as all others'.</summary>
    public TimeSpan? SyncTime { get; set; }

    /// <summary>How far its wall clock is from the truth.</summary>
    public TimeSpan WallClockSkew { get => _time.WallClockSkew; set => _time.WallClockSkew = value; }

    /// <summary>How many clients wait for an answer.</summary>
    public int WaitingClients => _clients.Count;

    public bool IsLeader => Replica?.Raft.Role == Role.Leader;

    public void Start()
    {
        if (IsRunning)
        {
            return;
        }

        Incarnation++;
        _wakeAt = null;
        _busyUntil = world.Time.Now;
        Disk.OnBatchDurable = batch =>
        {
            _time.SyncDelay = _syncTime;
            world.Oracle.OnBatchDurable(this, batch);
        };
        try
        {
            Store = NodeStore.Open(new MemoryEngine(Disk), Name, new Random(world.Random.Next()));
            Store.MinIngestRows = 3;
            var options = world.GetOptions(Name) with { Format = Format };
            Replica = new Replica(options, Store, this, _time, new Random(world.Random.Next()), this);
        }
        catch (Exception e) when (IsPlanned(e))
        {
            Crash();
            world.Time.Schedule(TimeSpan.FromSeconds(1), Start);
            return;
        }

        world.Trace($"{Name} starts with a log up to {Replica.Raft.LastIndex}");
        WakeAt(world.Time.Now);
        EndValues(Incarnation);
        world.Network.Connect(this);
    }

    /// <summary>The process and the machine's memory are gone, and what was not synced perhaps too.</summary>
    public void Crash()
    {
        world.Trace($"{Name} crashes");
        world.Count("crash");
        Replica = null;
        _time.SyncDelay = TimeSpan.Zero;
        _clients.Clear();
        Disk.Crash(world.Random);
        world.Network.Disconnect(this);
    }

    /// <summary>Goes on with another version of the program.</summary>
    /// <param name="format">The newest that it can read.</param>
    public void Upgrade(int format = FormatVersions.Latest)
    {
        Crash();
        Format = format;
        Start();
    }

    /// <summary>The disk is lost as well.</summary>
    public void Wipe()
    {
        Crash();
        var others = world.Machines.Where(other => other != this && other.HasNewDisk).Select(other => other.Name);
        world.Trace($"{Name} gets an empty disk, as {string.Join(", ", others)} had");
        world.Count("wipe");
        world.Oracle.OnWiped(this);
        Disk = new MemoryDisk();
        HasNewDisk = true;
    }

    /// <summary>The process stands still, as a stopped machine does; what comes waits.</summary>
    public void Pause(TimeSpan time)
    {
        world.Trace($"{Name} stands still for {time.TotalSeconds:0.0} s");
        world.Count("freeze");
        _busyUntil = world.Time.Now + time;
    }

    /// <summary>Hands something to the loop.</summary>
    public void Post(Action<Replica> action) => Replica?.Post(action);

    /// <summary>A client writes.</summary>
    /// <param name="complete">Gets the answer, if there is one.</param>
    public void Propose(PendingCommand command, Action<WriteResult> complete)
    {
        if (Replica is { } replica)
        {
            _clients.Add((command, complete));
            _ = replica.Commands.SubmitAsync(command);
            TellClients();
        }
    }

    /// <inheritdoc />
    public void DispatchCompletions(CompletionBatch answers)
    {
        answers.Execute();
        TellClients();
    }

    /// <inheritdoc />
    public Task RunOnWorkerAsync(Action work, bool isLongRunning)
    {
        world.Count(isLongRunning ? "decided elsewhere" : "read from disk");
        var life = Incarnation;
        var done = new TaskCompletionSource();
        world.Time.Schedule(TimeSpan.FromMilliseconds(world.Random.Next(world.MaxBackgroundWorkMs)), () =>
        {
            if (life == Incarnation && IsRunning)
            {
                work();
                TellClients();
                done.SetResult();
            }
        });
        return done.Task;
    }

    /// <inheritdoc />
    public void Wake() => WakeAt(world.Time.Now);

    /// <inheritdoc />
    public string? GetRefusal(string peer) => null;

    /// <inheritdoc />
    public void Flush()
    {
        // Each message leaves at once.
    }

    /// <inheritdoc />
    public void Send(string to, Message message)
    {
        world.Oracle.OnMessageSent(this, message);
        world.Network.Send(Name, to, message, Disk.SyncCount > _syncsBefore ? _syncTime : TimeSpan.Zero);
    }

    /// <inheritdoc />
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    /// <inheritdoc />
    public bool IsEnabled(LogLevel logLevel) => true;

    /// <inheritdoc />
    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        world.Count(eventId.Name!);
        if (eventId.Name == "CommittedLost")
        {
            world.Oracle.Fail($"COMMITTED STAYS: {formatter(state, exception)} ({Name})");
        }

        if (eventId.Name == "Founded")
        {
            // Who lost its disk at once founds another cluster, and the others belong to that one when they have heard
            // of it.
            world.ClusterId = Replica!.Raft.ClusterId;
            world.Machines.ForEach(machine => machine.HasNewDisk = true);
        }

        if (world.IsTracing)
        {
            world.Trace($"{Name}: {formatter(state, exception)}");
        }
    }

    // As another thread does it.
    private void EndValues(int life) => world.Time.Schedule(TimeSpan.FromMilliseconds(500), () =>
    {
        if (life == Incarnation && Replica is { } replica)
        {
            if (world.Time.Now >= _busyUntil)
            {
                replica.Proposer.SweepExpiredKeys(replica.Status.IsLeader);
            }

            EndValues(life);
        }
    });

    private void TellClients()
    {
        var answered = _clients.FindAll(client => client.Command.Completion.IsCompleted);
        _clients.RemoveAll(answered.Contains);
        answered.ForEach(client => client.Complete(client.Command.Completion.Result));
    }

    private static bool IsPlanned(Exception e) => e is SimulatedCrashException or SimulatedDiskErrorException;

    private void WakeAt(TimeSpan time)
    {
        time = time > _busyUntil ? time : _busyUntil;
        if (_wakeAt is null || time < _wakeAt)
        {
            _wakeAt = time;
            var life = Incarnation;
            world.Time.Schedule(time - world.Time.Now, () =>
            {
                if (life == Incarnation && _wakeAt == time)
                {
                    _wakeAt = null;
                    TakeTurn();
                }
            });
        }
    }

    private void TakeTurn()
    {
        if (Replica is not { } replica)
        {
            return;
        }

        if (world.Time.Now < _busyUntil)
        {
            WakeAt(_busyUntil);
            return;
        }

        _syncTime = SyncTime ?? TimeSpan.FromMilliseconds(world.Random.NextDouble() * world.MaxSyncMs);
        _syncsBefore = Disk.SyncCount;
        try
        {
            var pause = replica.RunIteration();
            _time.SyncDelay = TimeSpan.Zero;
            world.Count("step");
            world.Oracle.CheckAfterStep(this);
            HasNewDisk &=
                !replica.Raft.IsVoter || replica.Raft.IsHardStateDirty || replica.Raft.ClusterId != world.ClusterId;
            _busyUntil = world.Time.Now + (Disk.SyncCount > _syncsBefore ? _syncTime : TimeSpan.Zero);
            WakeAt(world.Time.Now + pause);
        }
        catch (InvariantViolationException e)
        {
            world.Oracle.Fail($"{e.Message} ({Name})");
        }
        catch (Exception e) when (IsPlanned(e))
        {
            world.Count("died in an fsync");
            world.Oracle.CheckAfterStep(this); // What it has said before.
            Crash();
            world.Time.Schedule(TimeSpan.FromMilliseconds(world.Random.Next(5_000)), Start);
        }
    }
}
