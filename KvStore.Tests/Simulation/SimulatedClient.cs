using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>
/// A client that does one thing after the other in one session: it writes and asks for the latest value where it takes
/// somebody for the leader, and reads in its session anywhere.
/// </summary>
internal sealed class SimulatedClient(World world, int number)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(6);

    private uint _writes;
    private string? _leader;
    private LogPosition _seen;

    /// <summary>Goes on until the world is told to stop.</summary>
    public void Start()
    {
        if (world.IsStopping)
        {
            return;
        }

        var what = world.Random.Next(6);
        if (what < 2)
        {
            Read(AnyKey, isLatest: what == 0);
        }
        else
        {
            var keys = Enumerable.Range(0, world.Pick(1, 1, 1, 2, 4)).Select(_ => AnyKey).Distinct();
            Write(new SimulatedCommand(
                ((ulong)number << 32) + ++_writes,
                [.. keys.Select(key => (key, world.Pick(Enum.GetValues<KeyOperation>())))],
                world.Pick(0, 0, 0, 50, 2_000, 15_000),
                world.Random.Next(4) == 0,
                world.Random.Next(3) == 0,
                world.Random.Next(8) == 0),
                attempt: 1);
        }
    }

    private string AnyKey => $"k{world.Random.Next(world.KeyCount)}";

    private void Write(SimulatedCommand command, int attempt)
    {
        var before = world.Oracle.CaptureClientKnowledge([.. command.Operations.Select(act => act.Key)]);
        var isEnded = false;
        var machine = LeaderOrAny;
        world.Time.Schedule(Patience, () => End(null));
        if (!machine.IsRunning)
        {
            _leader = null;
            Rest();
            isEnded = true;
            return;
        }

        var seen = _seen;
        machine.Propose(command.ToPendingCommand(seen), result =>
        {
            world.Oracle.OnWriteResult(machine, command, before, result);
            if (result is WriteResult.SessionLost)
            {
                world.Oracle.OnSessionLost(seen);
            }

            world.Time.Schedule(TimeSpan.FromMilliseconds(1), () => End(result));
        });

        void End(WriteResult? result)
        {
            if (isEnded)
            {
                return;
            }

            isEnded = true;
            _seen = result switch
            {
                WriteResult.Success success => _seen.Max(new LogPosition(success.Term, success.Version)),
                WriteResult.Unknown unknown => _seen.Max(new LogPosition(unknown.Term, unknown.Version)),
                WriteResult.Unchanged unchanged => _seen.Max(unchanged.At),
                WriteResult.SessionLost => default,
                _ => _seen,
            };
            _leader = result switch
            {
                WriteResult.NotLeader other => other.LeaderId,
                null => null,
                _ => _leader ?? machine.Name
            };
            if (result is null or WriteResult.Unknown or WriteResult.NotLeader
                && command.IsIdempotent
                && attempt < 5
                && !world.IsStopping)
            {
                var again = new SimulatedCommand(
                    command.Id, command.Operations, command.TtlMs, true, command.MustCommit, command.IsExpensive);
                world.Time.Schedule(TimeSpan.FromMilliseconds(world.Random.Next(500)), () => Write(again, attempt + 1));
            }
            else
            {
                Rest();
            }
        }
    }

    private Machine LeaderOrAny => world.Machines.Find(machine => machine.Name == _leader) ?? Any;

    private Machine Any => world.Machines[world.Random.Next(world.Machines.Count)];

    private void Read(string key, bool isLatest)
    {
        var before = world.Oracle.CaptureClientKnowledge(key);
        var bytes = Encoding.UTF8.GetBytes(key);
        var seen = _seen;
        var machine = isLatest ? LeaderOrAny : Any;
        var isEnded = false;
        world.Time.Schedule(Patience, End);
        machine.Post(replica =>
        {
            if (isLatest)
            {
                var readAtMs = replica.NowMs;
                var read = machine.Store!.LogTail.Read(bytes).AsOf(replica.NowMs);
                replica.ConfirmLatest(seen, read.Position, outcome =>
                {
                    world.Oracle.OnLatestRead(before, key, readAtMs, outcome, read);
                    if (outcome == ReadOutcome.SessionLost)
                    {
                        world.Oracle.OnSessionLost(seen);
                    }

                    Learn(outcome, seen.Max(read.Position));
                });
            }
            else
            {
                replica.ReadAfter(seen, outcome =>
                {
                    world.Count($"session read {outcome}");
                    if (outcome == ReadOutcome.SessionLost)
                    {
                        world.Oracle.OnSessionLost(seen);
                    }

                    Learn(outcome, outcome == ReadOutcome.Ready
                        ? world.Oracle.OnSessionRead(
                            seen, key, replica.NowMs, machine.Store!.Visible.Read(bytes).AsOf(replica.NowMs))
                        : default);
                });
            }
        });

        void Learn(ReadOutcome outcome, LogPosition token)
        {
            if (!isEnded)
            {
                _seen = outcome switch { ReadOutcome.Ready => token, ReadOutcome.SessionLost => default, _ => _seen };
                _leader = isLatest && outcome == ReadOutcome.NotLeader ? null : _leader;
                world.Time.Schedule(TimeSpan.FromMilliseconds(1), End);
            }
        }

        void End()
        {
            if (!isEnded)
            {
                isEnded = true;
                Rest();
            }
        }
    }

    private void Rest() =>
        world.Time.Schedule(TimeSpan.FromMilliseconds(world.Random.Next(world.MaxThinkTimeMs)), Start);
}
