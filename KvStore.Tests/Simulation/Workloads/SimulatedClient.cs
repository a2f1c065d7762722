using KvStore.Node.Execution;
using KvStore.Node.Http;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// A client that issues one random request at a time within a session. It sends writes and linearizable reads to the
/// node that it believes to be the leader, and session reads to any node.
/// </summary>
internal sealed class SimulatedClient(World world, int clientId)
{
    private const int MaxAttempts = 5;

    // Other operations rarely use this key, so that its set can grow.
    private const string SortedSetKey = "scores";

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);
    private static readonly TimeSpan ResponseLatency = TimeSpan.FromMilliseconds(1);
    private static readonly KeyOperation[] DatabaseOperations =
        [KeyOperation.Move, KeyOperation.SwapDatabase, KeyOperation.FlushDatabase];

    private static readonly KeyOperation[] CommonOperations =
    [
        .. Enum.GetValues<KeyOperation>()
            .Except([KeyOperation.Get, KeyOperation.RenewKey, KeyOperation.RenewField])
            .Except([KeyOperation.ChangeScores, KeyOperation.DeleteAll, .. DatabaseOperations]),
    ];

    private uint _writeCount;
    private string? _leaderId;
    private LogPosition _sessionToken;

    /// <summary>Issues a request, and then further ones until <see cref="World.IsStopping"/> is set.</summary>
    public void Start()
    {
        if (world.IsStopping)
        {
            return;
        }

        switch (world.Random.Next(8))
        {
            case 0 when Runs(Workload.LinearizableReads):
                Read(world.PickKey(), isLinearizable: true);
                break;
            case 1 when Runs(Workload.SessionReads):
                Read(world.OneIn(3) ? SortedSetKey : world.PickKey(), isLinearizable: false);
                break;
            case 2 or 3 when Runs(Workload.LeaseReads):
                ReadWithLease(world.PickKey());
                break;
            default:
                Write(CreateRandomCommand(), attempt: 1);
                break;
        }
    }

    private bool Runs(Workload workload) => world.Workloads.Contains(workload);

    private SimulatedCommand CreateRandomCommand()
    {
        _writeCount++;
        var operations = PickOperations();
        var mayExpire = Runs(Workload.Expiration) && (operations[0].Key != SortedSetKey || world.OneIn(50));
        return new SimulatedCommand(
            Id: ((ulong)clientId << 32) + _writeCount,
            operations,
            TtlMs: mayExpire ? world.Pick(0, 0, 0, 50, 2_000, 15_000) : 0,
            IsIdempotent: Runs(Workload.IdempotentRetries) && world.OneIn(4),
            RequiresCommit: world.OneIn(3),
            IsExpensive: Runs(Workload.LongRunningCommands) && world.OneIn(8),
            world.MemberBytes);
    }

    private List<(string Key, KeyOperation Operation)> PickOperations()
    {
        if (Runs(Workload.SortedSets) && world.OneIn(6))
        {
            var rare = world.Pick(KeyOperation.Delete, KeyOperation.DeleteAll, KeyOperation.DeleteAll);
            return [(SortedSetKey, world.OneIn(25) ? rare : KeyOperation.ChangeScores)];
        }

        if (world.UsesDatabases && world.OneIn(8))
        {
            return [(world.PickKey(), world.Pick(DatabaseOperations))];
        }

        var keys = Enumerable.Range(0, world.Pick(1, 1, 1, 2, 4)).Select(_ => world.PickKey()).Distinct();
        return [.. keys.Select(key => (key, world.Pick(CommonOperations)))];
    }

    private void Write(SimulatedCommand command, int attempt)
    {
        var knowledge = world.Oracle.CaptureClientKnowledge(command.Keys);
        var machine = PickLeader();
        if (!machine.IsRunning)
        {
            _leaderId = null;
            ScheduleNextRequest();
            return;
        }

        var isFinished = false;
        var token = _sessionToken;
        world.Time.Schedule(RequestTimeout, () => Finish(result: null));
        machine.Propose(command.ToPendingCommand(token), result =>
        {
            world.Oracle.OnWriteResult(machine, command, knowledge, result);
            if (result is WriteResult.SessionLost)
            {
                world.Oracle.OnSessionLost(token);
            }

            world.Time.Schedule(ResponseLatency, () => Finish(result));
        });

        void Finish(WriteResult? result)
        {
            if (!isFinished)
            {
                isFinished = true;
                OnWriteFinished(machine, command, attempt, result);
            }
        }
    }

    // A null result means that the request has timed out.
    private void OnWriteFinished(Machine machine, SimulatedCommand command, int attempt, WriteResult? result)
    {
        _sessionToken = result switch
        {
            WriteResult.Success success => _sessionToken.Max(new LogPosition(success.Term, success.Index)),
            WriteResult.Unknown unknown => _sessionToken.Max(new LogPosition(unknown.Term, unknown.Index)),
            WriteResult.Unchanged unchanged => _sessionToken.Max(unchanged.At),
            WriteResult.SessionLost => default,
            _ => _sessionToken,
        };
        _leaderId = result switch
        {
            WriteResult.NotLeader redirect => redirect.LeaderId,
            null => null,
            _ => _leaderId ?? machine.Name,
        };

        var isRetriable = result is null or WriteResult.Unknown or WriteResult.NotLeader;
        if (isRetriable && command.IsIdempotent && attempt < MaxAttempts && !world.IsStopping)
        {
            var retry = command.CreateRetry();
            world.Time.Schedule(world.PickDuration(maxMs: 500), () => Write(retry, attempt + 1));
        }
        else
        {
            ScheduleNextRequest();
        }
    }

    private void Read(string key, bool isLinearizable)
    {
        var knowledge = world.Oracle.CaptureClientKnowledge(key);
        var token = _sessionToken;
        var machine = isLinearizable ? PickLeader() : world.PickMachine();
        var isFinished = false;
        world.Time.Schedule(RequestTimeout, Finish);
        machine.Post(isLinearizable ? ReadLinearizable : ReadInSession);

        void ReadLinearizable(Replica replica)
        {
            var readAtMs = replica.NowMs;
            ReadResult read = default;
            if (!machine.TryRead(() => read = KeyName.Read(machine.Store!.State.LogTail, key, readAtMs)))
            {
                OnResponse(ReadOutcome.NotLeader, token);
                return;
            }

            replica.Reads.ConfirmLinearizableRead(token, read.Position, outcome =>
            {
                world.Oracle.OnLinearizableRead(knowledge, key, readAtMs, outcome, read);
                OnResponse(outcome, token.Max(read.Position));
            });
        }

        void ReadInSession(Replica replica) => replica.Reads.ReadAfter(token, outcome =>
        {
            world.Count($"session read {outcome}");
            var newToken = token;
            if (outcome == ReadOutcome.Ready && !machine.TryRead(() => newToken = ReadVisible(machine, key, token)))
            {
                outcome = ReadOutcome.TimedOut;
            }

            OnResponse(outcome, newToken);
        });

        void OnResponse(ReadOutcome outcome, LogPosition newToken)
        {
            if (outcome == ReadOutcome.SessionLost)
            {
                world.Oracle.OnSessionLost(token);
            }

            if (isFinished)
            {
                return;
            }

            switch (outcome)
            {
                case ReadOutcome.Ready:
                    _sessionToken = newToken;
                    break;
                case ReadOutcome.SessionLost:
                    _sessionToken = default;
                    break;
                case ReadOutcome.NotLeader when isLinearizable:
                    _leaderId = null;
                    break;
            }

            world.Time.Schedule(ResponseLatency, Finish);
        }

        void Finish()
        {
            if (!isFinished)
            {
                isFinished = true;
                ScheduleNextRequest();
            }
        }
    }

    // A Redis client has no session, and stays with a leader for as long as it gets answers.
    private void ReadWithLease(string key)
    {
        var isFinished = false;
        world.Time.Schedule(RequestTimeout, () => Finish(ReadOutcome.TimedOut));
        PickLeader().ReadWithLease(key, outcome => world.Time.Schedule(ResponseLatency, () => Finish(outcome)));

        void Finish(ReadOutcome outcome)
        {
            if (!isFinished)
            {
                isFinished = true;
                if (outcome != ReadOutcome.Ready)
                {
                    _leaderId = null;
                }

                ScheduleNextRequest();
            }
        }
    }

    // Reads a key and its elements and, now and then, the keyspace. Returns the session's new token.
    private LogPosition ReadVisible(Machine machine, string key, LogPosition token)
    {
        var txn = new Transaction(machine.Store!.State.Visible);
        txn.Begin(machine.Replica!.NowMs);
        var row = txn.Read(KeyName.Select(txn, key));
        var read = Precondition.WithVersion(txn, row);
        var newToken = world.Oracle.OnSessionRead(token, key, txn.NowMs, read);
        if (ElementRead.Execute(txn, row, world.Random.Next()) is { } elements)
        {
            world.Oracle.CheckElements(elements, read.Position, "Session Consistency");
        }

        if (world.OneIn(3))
        {
            var keys = txn.Keyspace.Scan(txn.Keyspace.GetRange()).Select(item => KeyName.ToText(item.Key.Span));
            world.Oracle.OnKeyspaceRead(machine, txn.Database, txn.NowMs, [.. keys], txn.Keyspace.Count());
        }

        return newToken;
    }

    private Machine PickLeader() => _leaderId is null ? world.PickMachine() : world.GetMachine(_leaderId);

    private void ScheduleNextRequest() => world.Time.Schedule(world.PickDuration(world.MaxThinkTimeMs), Start);
}
