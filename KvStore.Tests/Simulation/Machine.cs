using KvStore.Node.Replication;
using KvStore.Storage;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Simulation;

/// <summary>One node's machine: its disk, and its process when it runs. The turns are those of a node's loop, in virtual time.</summary>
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
    public int Life { get; private set; }

    /// <summary>Whether the disk was empty once and does not vote yet.</summary>
    public bool HasNewDisk { get; set; } = true;

    /// <summary>The newest format that its program can read.</summary>
    public int Format { get; set; } = Formats.Newest;

    /// <summary>How long its fsyncs take; null for as long as all others'.</summary>
    public TimeSpan? SyncTime { get; set; }

    /// <summary>How far its wall clock is from the truth.</summary>
    public TimeSpan WallError { get => _time.WallError; set => _time.WallError = value; }

    /// <summary>How many clients wait for an answer.</summary>
    public int WaitingClients => _clients.Count;

    public bool IsLeading => Replica?.Raft.Role == Role.Leader;

    public void Start()
    {
        if (IsRunning)
        {
            return;
        }

        Life++;
        (_wakeAt, _busyUntil) = (null, world.Time.Now);
        Disk.BatchSafe = batch =>
        {
            _time.Ahead = _syncTime;
            world.Oracle.BatchSafe(this, batch);
        };
        try
        {
            Store = NodeStore.Open(new MemoryEngine(Disk), Name, new Random(world.Random.Next()));
            Store.SortedFrom = 3;
            var options = world.OptionsOf(Name) with { Format = Format };
            Replica = new Replica(options, Store, this, _time, new Random(world.Random.Next()), this);
        }
        catch (Exception e) when (IsPlanned(e))
        {
            Crash();
            world.Time.After(TimeSpan.FromSeconds(1), Start);
            return;
        }

        world.Note($"{Name} starts with a log up to {Replica.Raft.LastIndex}");
        WakeAt(world.Time.Now);
        EndValues(Life);
        world.Network.Connect(this);
    }

    /// <summary>The process and the machine's memory are gone, and what was not synced perhaps too.</summary>
    public void Crash()
    {
        world.Note($"{Name} crashes");
        world.Count("crash");
        (Replica, _time.Ahead) = (null, TimeSpan.Zero);
        _clients.Clear();
        Disk.Crash(world.Random);
        world.Network.Disconnect(this);
    }

    /// <summary>Goes on with another version of the program.</summary>
    /// <param name="format">The newest that it can read.</param>
    public void Upgrade(int format = Formats.Newest)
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
        world.Note($"{Name} gets an empty disk, as {string.Join(", ", others)} had");
        world.Count("wipe");
        world.Oracle.Wiped(this);
        (Disk, HasNewDisk) = (new MemoryDisk(), true);
    }

    /// <summary>The process stands still, as a stopped machine does; what comes waits.</summary>
    public void Freeze(TimeSpan time)
    {
        world.Note($"{Name} stands still for {time.TotalSeconds:0.0} s");
        world.Count("freeze");
        _busyUntil = world.Time.Now + time;
    }

    /// <summary>Hands something to the loop.</summary>
    public void Do(Action<Replica> action) => Replica?.Post(action);

    /// <summary>A client writes.</summary>
    /// <param name="complete">Gets the answer, if there is one.</param>
    public void Propose(PendingCommand command, Action<WriteResult> complete)
    {
        if (Replica is { } replica)
        {
            _clients.Add((command, complete));
            _ = replica.Commands.AddAsync(command);
            TellClients();
        }
    }

    /// <inheritdoc />
    public void Answer(AnswerBatch answers)
    {
        answers.Execute();
        TellClients();
    }

    /// <inheritdoc />
    public Task RunAsync(Action work, bool isLong)
    {
        world.Count(isLong ? "decided elsewhere" : "read from disk");
        var (life, done) = (Life, new TaskCompletionSource());
        world.Time.After(TimeSpan.FromMilliseconds(world.Random.Next(world.ReadMaxMs)), () =>
        {
            if (life == Life && IsRunning)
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
    public string? RefusalOf(string peer) => null;

    /// <inheritdoc />
    public void Flush()
    {
        // Each message leaves at once.
    }

    /// <inheritdoc />
    public void Send(string to, Message message)
    {
        world.Oracle.Sent(this, message);
        world.Network.Send(Name, to, message, Disk.Syncs > _syncsBefore ? _syncTime : TimeSpan.Zero);
    }

    /// <inheritdoc />
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    /// <inheritdoc />
    public bool IsEnabled(LogLevel logLevel) => true;

    /// <inheritdoc />
    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
    {
        world.Count(eventId.Name!);
        if (eventId.Name == "CommittedLost")
        {
            world.Oracle.Broken($"COMMITTED STAYS: {formatter(state, exception)} ({Name})");
        }

        if (eventId.Name == "Founded")
        {
            // Who lost its disk at once founds another cluster, and the others belong to that one when they have heard of it.
            world.ClusterId = Replica!.Raft.ClusterId;
            world.Machines.ForEach(machine => machine.HasNewDisk = true);
        }

        if (world.IsNoting)
        {
            world.Note($"{Name}: {formatter(state, exception)}");
        }
    }

    // As another thread does it.
    private void EndValues(int life) => world.Time.After(TimeSpan.FromMilliseconds(500), () =>
    {
        if (life == Life && Replica is { } replica)
        {
            if (world.Time.Now >= _busyUntil)
            {
                replica.Proposals.EndValues(replica.Status.IsLeader);
            }

            EndValues(life);
        }
    });

    private void TellClients()
    {
        var answered = _clients.FindAll(client => client.Command.Done.IsCompleted);
        _clients.RemoveAll(answered.Contains);
        answered.ForEach(client => client.Complete(client.Command.Done.Result));
    }

    private static bool IsPlanned(Exception e) => e is SimulatedCrashException or SimulatedDiskErrorException;

    private void WakeAt(TimeSpan time)
    {
        time = time > _busyUntil ? time : _busyUntil;
        if (_wakeAt is null || time < _wakeAt)
        {
            _wakeAt = time;
            var life = Life;
            world.Time.After(time - world.Time.Now, () =>
            {
                if (life == Life && _wakeAt == time)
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

        (_syncTime, _syncsBefore) = (SyncTime ?? TimeSpan.FromMilliseconds(world.Random.NextDouble() * world.SyncMaxMs), Disk.Syncs);
        try
        {
            var pause = replica.Turn();
            _time.Ahead = TimeSpan.Zero;
            world.Count("step");
            world.Oracle.Check(this);
            HasNewDisk &= !replica.Raft.IsVoter || replica.Raft.IsUnsaved || replica.Raft.ClusterId != world.ClusterId;
            _busyUntil = world.Time.Now + (Disk.Syncs > _syncsBefore ? _syncTime : TimeSpan.Zero);
            WakeAt(world.Time.Now + pause);
        }
        catch (BrokenInvariantException e)
        {
            world.Oracle.Broken($"{e.Message} ({Name})");
        }
        catch (Exception e) when (IsPlanned(e))
        {
            world.Count("died in an fsync");
            world.Oracle.Check(this); // What it has said before.
            Crash();
            world.Time.After(TimeSpan.FromMilliseconds(world.Random.Next(5_000)), Start);
        }
    }
}
