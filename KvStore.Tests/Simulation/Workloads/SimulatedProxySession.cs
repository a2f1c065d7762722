using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Tests.Simulation;

/// <summary>
/// A proxy's session, which pipelines writes and reads of one key, and recovers their replies whenever it loses its
/// connection. The requests of a lost connection still reach their node. A request's position is its number.
/// </summary>
internal sealed class SimulatedProxySession(World world, long sessionId)
{
    private const string Key = "relayed";
    private const ulong FirstClientId = 1_000;
    private const int MaxUnansweredCount = 12;

    private readonly List<(KeyOperation Operation, long AfterIndex, List<RelayedExecution> Executions)> _requests = [];
    private readonly List<RelayedExecution> _answers = [];
    private Connection? _connection;
    private ulong _lastCommandId = (FirstClientId + (ulong)sessionId) << 32;
    private long _attemptCount;
    private long _lostTerm;

    /// <summary>How long each request of the next connection takes to reach its node.</summary>
    public TimeSpan Delay { get; set; }

    /// <summary>Whether the replies on the current connection are lost.</summary>
    public bool LosesReplies { get; set; }

    /// <summary>Whether a recovery has failed, which ends the session.</summary>
    public bool IsClosed { get; private set; }

    public int UnansweredCount => _requests.Count - _answers.Count;

    /// <summary>Runs one session after another until the simulation stops.</summary>
    public static void StartAll(World world, long sessionId = 1)
    {
        var session = new SimulatedProxySession(world, sessionId);
        world.ConvergenceChecks.Add(() =>
        {
            session.Check();
            return session.RecoverAfterFaults() ? null : $"the proxy's session {sessionId} has not recovered";
        });
        Continue();

        void Continue()
        {
            if (session.IsClosed)
            {
                StartAll(world, sessionId + 1);
            }
            else if (!world.IsStopping)
            {
                session.TakeRandomStep();
                world.Time.Schedule(world.PickDuration(world.Pick(20, 600)), Continue);
            }
        }
    }

    /// <summary>Gives up the current connection, if there is one, and opens another.</summary>
    public void Connect(Machine machine)
    {
        Disconnect();
        if (machine.Replica is not { } replica)
        {
            return;
        }

        var afterIndex = UnansweredCount > 0 ? _requests[_answers.Count].AfterIndex : 0;
        var attempt = new RelayAttempt(sessionId, ++_attemptCount, replica.Raft.Term, _lostTerm, afterIndex);
        var connection = new Connection(machine, replica, new ReceiptWriter(attempt), Delay)
        {
            IsAfterFaults = world.IsStopping,
        };
        _connection = connection;
        if (!attempt.NeedsRecovery)
        {
            Attach(connection);
            return;
        }

        var answeredPosition = _answers.Count;
        machine.Post(_ => replica.Writes.Recovery.Start(
            attempt, answeredPosition, result => OnRecovered(connection, result)));
    }

    public void Disconnect()
    {
        if (_connection is { IsAttached: true } connection && UnansweredCount > 0)
        {
            _lostTerm = Math.Max(_lostTerm, connection.Receipts.Attempt.Term);
        }

        _connection = null;
        LosesReplies = false;
    }

    /// <summary>Sends requests on the current connection, which must be attached.</summary>
    public void Send(params KeyOperation[] operations)
    {
        var connection = _connection!;
        var commitIndex = connection.Replica.Status.CommitIndex;
        _requests.AddRange(operations.Select(operation => (operation, commitIndex, new List<RelayedExecution>())));
        connection.Receipts.Acknowledge(_answers.Count);
        Transmit(connection);
    }

    /// <summary>Has the oracle check all requests so far.</summary>
    public void Check() => world.Oracle.CheckExactlyOnce(Key, [.. _requests.Select(item => item.Executions)], _answers);

    // Returns whether the session has nothing left to recover.
    private bool RecoverAfterFaults()
    {
        if (IsClosed || UnansweredCount == 0 || _connection is { IsAfterFaults: true, IsAttached: true })
        {
            return true;
        }

        if (_connection is not { IsAfterFaults: true } connection || connection.Machine.Replica != connection.Replica)
        {
            Connect(world.Leader!);
        }

        return false;
    }

    private void TakeRandomStep()
    {
        if (_connection is not { } connection
            || connection.Machine.Replica != connection.Replica
            || world.OneIn(LosesReplies ? 2 : 20))
        {
            Delay = TimeSpan.FromMilliseconds(world.Pick(0, 0, 1, 20, 400));
            Connect(world.OneIn(8) ? world.PickMachine() : world.Leader ?? world.PickMachine());
        }
        else if (connection.IsAttached && UnansweredCount < MaxUnansweredCount && world.OneIn(2))
        {
            LosesReplies |= world.OneIn(5);
            Send([.. Enumerable.Range(0, world.Pick(1, 2, 5)).Select(
                _ => world.Pick(KeyOperation.Increment, KeyOperation.Get, KeyOperation.PutIfAbsent))]);
        }
    }

    private void OnRecovered(Connection connection, RecoveryResult result)
    {
        if (connection != _connection)
        {
            return;
        }

        world.Count($"recovery {result.GetType().Name}");
        if (result is not RecoveryResult.Recovered recovered)
        {
            IsClosed = result is RecoveryResult.LogCompacted;
            Disconnect();
            return;
        }

        while (_answers.Count < recovered.Position)
        {
            var position = _answers.Count + 1;
            var reply = recovered.Replies.GetValueOrDefault(position);
            var execution = _requests[position - 1].Executions.Find(run => run.SerializedReply.SequenceEqual(reply));
            if (reply is null
                && world.HasLackedSpace
                && _requests[position - 1].Executions.Exists(run => run.HasLostReply))
            {
                IsClosed = true;
                Disconnect();
                return;
            }

            if (execution is null)
            {
                world.Oracle.Fail($"Exactly Once: request {position} was executed, but its reply is not recovered.");
            }

            world.Count(execution!.UnloggedResult is null ? "write recovered" : "unlogged reply recovered");
            if (execution is { UnloggedResult: null, PaddedBytes: > 0 })
            {
                world.Count("large reply recovered");
            }

            if ((position == recovered.Position ? recovered.LastWrite : execution.UnloggedResult) is { } reported)
            {
                world.Oracle.OnWriteResult(connection.Machine, execution.Command, execution.Knowledge, reported);
            }

            Answer(execution);
        }

        Attach(connection);
    }

    private void Attach(Connection connection)
    {
        connection.IsAttached = true;
        connection.SubmittedCount = _answers.Count;
        Transmit(connection);
    }

    private void Transmit(Connection connection)
    {
        connection.SentCount = _requests.Count;
        if (!connection.IsSubmitting)
        {
            connection.IsSubmitting = true;
            world.Time.Schedule(connection.Delay, () => SubmitNext(connection));
        }
    }

    private void SubmitNext(Connection connection)
    {
        var machine = connection.Machine;
        if (connection.SubmittedCount == connection.SentCount
            || machine.Replica != connection.Replica
            || world.IsStopping)
        {
            connection.IsSubmitting = false;
            return;
        }

        var position = ++connection.SubmittedCount;
        var (operation, _, executions) = _requests[position - 1];
        var isExpensive = world.Workloads.Contains(Workload.LongRunningCommands) && world.OneIn(8);
        var command = new SimulatedCommand(
            ++_lastCommandId, [(Key, operation)], RequiresCommit: true, IsExpensive: isExpensive);
        var knowledge = world.Oracle.CaptureClientKnowledge(Key);
        var execution = new RelayedExecution(command, knowledge, position, connection.Receipts)
        {
            PaddedBytes = world.MemberBytes > 1 && position % 4 == 0 ? world.Options.Limits.MaxEntryBytes : 0,
        };
        executions.Add(execution);
        var pending = command.ToPendingCommand(pipeline: connection.Pipeline, relayed: execution);
        machine.Propose(pending, result =>
        {
            world.Oracle.OnWriteResult(machine, command, knowledge, result);
            connection.Results[position] = (execution, result);
            ReceiveReplies(connection);
        });
        world.Time.Schedule(connection.Delay, () => SubmitNext(connection));
    }

    private void ReceiveReplies(Connection connection)
    {
        while (connection == _connection
            && !LosesReplies
            && connection.Results.Remove(_answers.Count + 1, out var next))
        {
            if (next.Result is { NeedsAnotherLeader: true } or WriteResult.Unknown)
            {
                Disconnect();
            }
            else
            {
                Answer(next.Execution);
            }
        }
    }

    private void Answer(RelayedExecution execution)
    {
        _answers.Add(execution);
        if (UnansweredCount == 0)
        {
            _lostTerm = 0;
        }
    }

    private sealed class Connection(Machine machine, Replica replica, ReceiptWriter receipts, TimeSpan delay)
    {
        public Machine Machine => machine;

        public Replica Replica => replica;

        public ReceiptWriter Receipts => receipts;

        public TimeSpan Delay => delay;

        public CommandPipeline Pipeline { get; } = new();

        public Dictionary<int, (RelayedExecution Execution, WriteResult Result)> Results { get; } = [];

        public bool IsAfterFaults { get; init; }

        public bool IsAttached { get; set; }

        public bool IsSubmitting { get; set; }

        public int SentCount { get; set; }

        public int SubmittedCount { get; set; }
    }
}
