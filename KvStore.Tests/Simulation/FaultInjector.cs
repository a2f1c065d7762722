using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>Does harm now and then, and mends most of it after a while.</summary>
internal sealed class FaultInjector(World world)
{
    private readonly int _pauseMaxMs = world.Pick(1_000, 4_000, 12_000);
    private TimeSpan _clocksRightSince;

    private Machine Any => world.Machines[world.Random.Next(world.Machines.Count)];

    /// <summary>Plans the next fault, and so on.</summary>
    public void Start() => world.Time.Schedule(TimeSpan.FromMilliseconds(world.Random.Next(_pauseMaxMs)), () =>
    {
        if (!world.IsStopping)
        {
            Harm();
            Start();
        }
    });

    /// <summary>
    /// Also does harm just when a part of a snapshot leaves, to its sender or its receiver: by chance that is rare.
    /// </summary>
    public void TargetSnapshotTransfers() => world.Network.Filter = (from, to, message) =>
    {
        if (!world.IsStopping
            && message is InstallSnapshot part
            && world.Random.Next(part.ChunkNumber == 0 ? 4 : 40) == 0)
        {
            var victim = world.GetMachine(world.Pick(from, to, to));
            world.Count("harm in a snapshot");
            world.Time.Schedule(TimeSpan.Zero, world.Random.Next(3) == 0 ? () => CrashForAWhile(victim)
                : () => victim.Pause(TimeSpan.FromMilliseconds(world.Random.Next(10_000))));
        }

        return true;
    };

    private void Harm()
    {
        var victim = world.Random.Next(3) == 0 ? world.Leader ?? Any : Any;
        switch (world.Random.Next(22))
        {
            case < 3:
                CrashForAWhile(victim);
                break;
            case 3:
                world.Machines.ForEach(CrashForAWhile);
                break;
            case 4 or 5:
                var outcome =
                    world.Pick(SyncOutcome.CrashesBeforeSync, SyncOutcome.CrashesAfterSync, SyncOutcome.Fails);
                victim.Disk.NextSync = () =>
                {
                    victim.Disk.NextSync = () => SyncOutcome.Succeeds;
                    return outcome;
                };
                break;
            case 6 or 7:
                WipeForAWhile(victim);
                break;
            case 8 or 9:
                victim.Pause(TimeSpan.FromMilliseconds(world.Random.Next(world.Pick(500, 5_000, 20_000))));
                break;
            case 10 or 11:
                world.Network.Isolate(victim.Name);
                Later(world.Network.Heal);
                break;
            case 12 or 13:
                var second = world.Machines.First(
                    other => other != victim && world.Random.Next(3) == 0 || other == world.Machines[^1]);
                world.Network.BlockOneWay(victim.Name, second.Name);
                Later(world.Network.Heal);
                break;
            case 14:
                // Two halves: on one side, somebody may go on believing to lead.
                var half = world.Machines.Where(_ => world.Random.Next(2) == 0).ToList();
                foreach (var (a, b) in half.SelectMany(a => world.Machines.Except(half).Select(b => (a, b))))
                {
                    world.Network.BlockOneWay(a.Name, b.Name);
                    world.Network.BlockOneWay(b.Name, a.Name);
                }

                Later(world.Network.Heal);
                break;
            case 15:
                var follower = Any.Name;
                OnLeader(replica => replica.Raft.SetReplicationPaused(follower, true), follower);
                Later(() => OnLeader(replica => replica.Raft.SetReplicationPaused(follower, false), follower));
                break;
            case 16 or 17:
                var quorum = world.Random.Next(1, 6);
                var lag = world.Pick(0, 300, 1_000);
                world.Count("settings changed");
                Configure(settings => settings with { WriteQuorum = quorum, MaxDelayMs = lag });
                break;
            case 18 or 19 when world.Machines.Exists(machine => machine.WallClockSkew != TimeSpan.Zero):
                world.Machines.ForEach(machine => machine.WallClockSkew = TimeSpan.Zero);
                _clocksRightSince = world.Time.Now;
                break;
            // What the last one said is forgotten.
            case 18 or 19 when world.Time.Now - _clocksRightSince > TimeSpan.FromSeconds(10):
                victim.WallClockSkew = TimeSpan.FromSeconds(world.Pick(0, 0, 10, -10, 3_600, -3_600));
                world.Count("clock jumps");
                break;
            case 18 or 19:
                break;
            default:
                var target = Any.Name;
                Configure(settings => settings with { PreferredLeader = target }, target);
                break;
        }
    }

    private void CrashForAWhile(Machine machine)
    {
        if (machine.IsRunning)
        {
            machine.Crash();
        }

        machine.Format = FormatVersions.Latest; // It is upgraded by the way.
        Later(machine.Start);
    }

    // As many new disks as followers commit, less one, may be about at a time: more would take a committed entry along.
    private void WipeForAWhile(Machine machine)
    {
        if (world.Machines.Count(other => other != machine && other.HasNewDisk) < 2)
        {
            machine.Wipe();
            Later(machine.Start);
        }
    }

    private void OnLeader(Action<Replica> action, string except = "")
    {
        if (world.Leader is { } leader && leader.Name != except)
        {
            leader.Post(replica =>
            {
                if (replica.Raft.Role == Role.Leader)
                {
                    action(replica);
                }
            });
        }
    }

    private void Configure(Func<ClusterSettings, ClusterSettings> change, string except = "")
    {
        if (world.Leader is { } leader && leader.Name != except)
        {
            leader.Propose(
                new PendingCommand([], arrivedAt: 1) { UpdateSettings = change, RequiresCommit = true },
                world.Oracle.OnSettingsResult);
        }
    }

    private void Later(Action action) =>
        world.Time.Schedule(TimeSpan.FromMilliseconds(world.Random.Next(world.Pick(500, 5_000, 20_000))), action);
}
