using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>What a watcher asks for, and how far it has got.</summary>
/// <param name="Prefix">What the watched keys start with, as in <see cref="KeyName"/>.</param>
internal sealed record Subscription(int Database, string Prefix)
{
    /// <summary>The requested first index; null for the next change.</summary>
    public long? FromIndex { get; init; }

    /// <summary>The ID of the last event or progress mark; null before the first.</summary>
    public LogPosition? LastEventId { get; set; }

    /// <summary>The index up to which the watcher needs no more events; null until a node has chosen it.</summary>
    public long? SeenIndex => LastEventId?.Index ?? (FromIndex - 1);
}

/// <summary>The change of a key as a watcher receives it.</summary>
/// <param name="Value">The new value, with one character for each byte; null for a deletion.</param>
internal sealed record WatchEvent(string Key, string? Value, long ExpiresAtMs);

/// <summary>
/// A client of <c>GET /watch</c>, and the part of the endpoint that moves data between the loop, the disk and the
/// <see cref="WatchCursor"/>. Other events can come between any two of those steps.
/// </summary>
internal sealed class SimulatedWatcher(World world)
{
    private static readonly TimeSpan KeepAliveInterval = TimeSpan.FromSeconds(2);

    private Subscription _subscription = new(Database: 0, Prefix: "");
    private Connection? _connection; // Null while disconnected.

    /// <summary>Watches until the simulation ends, and keeps moving to random nodes.</summary>
    public void Start()
    {
        Subscribe();
        MoveToRandomNode();
        world.ConvergenceChecks.Add(() => _subscription.SeenIndex >= world.Oracle.CommitIndex
            ? null
            : $"a watcher is at index {_subscription.SeenIndex} of {world.Oracle.CommitIndex}");
    }

    /// <summary>Closes the current stream, and resumes it on a node.</summary>
    /// <param name="subscription">What to watch from now on; null to continue.</param>
    public void Connect(Machine machine, Subscription? subscription = null)
    {
        _subscription = subscription ?? _subscription;
        _connection = machine.Replica is { } replica ? new Connection(machine, replica) : null;
        if (_connection is not { } connection)
        {
            return;
        }

        if (_subscription.LastEventId is not { } lastEventId)
        {
            Open(connection);
            return;
        }

        RunOnLoop(connection, () => connection.Replica.Reads.ReadAfter(lastEventId, outcome =>
        {
            world.Count($"watch resume {outcome}");
            if (outcome == ReadOutcome.SessionLost)
            {
                world.Oracle.Fail($"Watch Consistency: {machine.Name} has refused the event ID {lastEventId}.");
            }

            if (outcome == ReadOutcome.Ready)
            {
                Open(connection);
            }
        }));
    }

    private static WatchEvent CreateEvent(WatchedChange change) => new(
        KeyName.ToText(change.Key.Span),
        change.Result.Value is { } value ? KeyName.ToText(value.Span) : null,
        change.Result.ExpiresAtMs);

    private void Subscribe()
    {
        // The start may be long compacted, or not written yet.
        var fromIndex = Math.Max(1, world.Oracle.CommitIndex + world.Pick(-200, -20, -3, 0, 1, 2, 5));
        var database = world.UsesDatabases ? world.Random.Next(KeyName.DatabaseCount) : 0;
        _subscription = new Subscription(database, Prefix: world.Pick("", "", "", "k", "k1", "scores"))
        {
            FromIndex = world.OneIn(3) || world.IsStopping ? null : fromIndex,
        };
    }

    private void MoveToRandomNode()
    {
        Connect(world.PickMachine());
        world.Time.Schedule(world.PickDuration(world.Pick(100, 2_000, 6_000)), MoveToRandomNode);
    }

    private void Open(Connection connection) => RunOnLoop(connection, () =>
    {
        var cursor = WatchCursor.Open(
            connection.Replica, _subscription.Database, _subscription.FromIndex, _subscription.LastEventId);
        world.Count(cursor.IsAnchored ? "watch opened" : "watch opened ahead of its node");
        SendProgress(connection, cursor);
        WaitForEntries(connection, cursor);
    });

    private void WaitForEntries(Connection connection, WatchCursor cursor)
    {
        var replica = connection.Replica;
        RunOnLoop(connection, () => replica.Reads.WaitUntil(
            raft => raft.ApplicableIndex >= cursor.NextIndex, KeepAliveInterval, () => Run(connection, OnWoken)));

        void OnWoken()
        {
            var readChanges = replica.Views.CreateChangeReader(cursor.NextIndex);
            RunLater(connection, () =>
            {
                var entries = readChanges() ?? throw ChangesLostException.Compacted(cursor.NextIndex);
                RunLater(connection, () => OnEntriesRead(connection, cursor, entries));
            });
        }
    }

    private void OnEntriesRead(Connection connection, WatchCursor cursor, IReadOnlyList<Entry> entries)
    {
        if (!entries.All(connection.Machine.Store!.Log.TryReadFragments))
        {
            world.Count("watched fragments compacted");
            throw ChangesLostException.Compacted(cursor.NextIndex);
        }

        if (cursor.IsAnchored)
        {
            SendEvents(connection, cursor, entries);
            return;
        }

        var replica = connection.Replica;
        RunOnLoop(connection, () => SendEvents(connection, cursor, cursor.TryAnchor(replica) ? entries : []));
    }

    private void SendEvents(Connection connection, WatchCursor cursor, IReadOnlyList<Entry> entries)
    {
        var prefix = KeyName.ToBytes(_subscription.Prefix);
        foreach (var entry in entries)
        {
            var changes = cursor.Advance(WatchedEntry.Create(entry), prefix, canRead: _ => true);
            var events = changes.Select(CreateEvent).ToList();
            if (events.Count > 0)
            {
                world.Count(entry.Fragment is null ? "watch events" : "watch events of a large write");
                Receive(connection, cursor.ResumeId!.Value, events);
            }
        }

        // A real stream has a progress mark only every 15 s. Skipping some leaves the client's ID behind in that way.
        if (entries.Count == 0 || world.IsStopping || world.OneIn(4))
        {
            SendProgress(connection, cursor);
        }

        WaitForEntries(connection, cursor);
    }

    private void SendProgress(Connection connection, WatchCursor cursor)
    {
        if (cursor.ResumeId is { } id)
        {
            Receive(connection, id, events: []);
        }
    }

    private void Receive(Connection connection, LogPosition id, List<WatchEvent> events)
    {
        world.Oracle.OnWatchEvents(connection.Machine, _subscription, id, events);
        _subscription.LastEventId = id;
    }

    private void RunOnLoop(Connection connection, Action step)
    {
        if (IsOpen(connection))
        {
            connection.Machine.Post(_ => Run(connection, step));
        }
    }

    private void RunLater(Connection connection, Action step) =>
        world.Time.Schedule(world.PickDuration(world.MaxBackgroundWorkMs), () => Run(connection, step));

    // Runs a step of the endpoint, unless the stream has been closed.
    private void Run(Connection connection, Action step)
    {
        if (!IsOpen(connection))
        {
            return;
        }

        try
        {
            if (!connection.Machine.TryRead(step))
            {
                _connection = null;
            }
        }
        catch (StorageException)
        {
            _connection = null; // The endpoint closes the stream.
        }
        catch (ChangesLostException e)
        {
            world.Oracle.OnWatchLost(connection.Machine, _subscription, e.Message);
            _connection = null;
            Subscribe();
        }
    }

    private bool IsOpen(Connection connection) =>
        ReferenceEquals(connection, _connection) && connection.Machine.Replica == connection.Replica;

    private sealed record Connection(Machine Machine, Replica Replica);
}
