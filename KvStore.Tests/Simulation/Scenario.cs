using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A cluster that is told what happens, line by line. Times are virtual.</summary>
internal sealed class Scenario
{
    private const double WritesWithinSeconds = 10;

    private ulong _writes;

    /// <summary>Starts six nodes, of which `leader` founds the cluster and leads.</summary>
    /// <param name="writeQuorum">W.</param>
    /// <param name="lagMs">The simulated lag of every entry.</param>
    /// <param name="restored">A snapshot that `leader` begins on; null for an empty disk.</param>
    /// <param name="seed">Gives ids and pauses.</param>
    /// <param name="format">The newest that the nodes can read.</param>
    /// <param name="logBytes">How much of the log is kept behind the state.</param>
    public Scenario(
        int writeQuorum = 2,
        int lagMs = 0,
        MemoryDisk? restored = null,
        int seed = 1,
        int format = FormatVersions.Latest,
        int logBytes = 4_000)
    {
        World = new World(seed, isTracing: true);
        World.Options = World.Options with
        {
            WriteQuorum = writeQuorum,
            MinDelayMs = lagMs,
            MaxDelayMs = lagMs,
            WriteTimeout = TimeSpan.FromSeconds(60),
            // Each entry goes alone.
            Limits = World.Options.Limits with { MaxMessageBytes = 1, RetainedLogBytes = logBytes },
        };
        if (restored is not null)
        {
            using var store = NodeStore.Open(new MemoryEngine(restored.Copy()), "leader", new Random(seed));
            using var view = store.OpenAppliedView();
            World.Oracle.OnRestored(
                World.Machines[0], store.AppliedIndex, LogTerms.From(store.Saved.Terms), view.Rows());
            World.Machines[0].Disk = restored;
        }

        World.Machines.ForEach(machine => machine.Format = format);
        World.Machines.ForEach(machine => machine.Start());
        Wait(2);
    }

    public World World { get; }

    /// <summary>Who leads the newest term.</summary>
    public string Leader => World.Leader?.Name ?? throw new InvalidOperationException("Nobody leads.");

    /// <summary>Time passes.</summary>
    public void Wait(double seconds)
    {
        var end = World.Time.Now + TimeSpan.FromSeconds(seconds);
        while (World.Time.Step(end))
        {
            // What the nodes do by themselves.
        }
    }

    /// <summary>
    /// Only nodes of the same group reach one another from now on, e.g. "leader follower1 | follower2 follower3".
    /// </summary>
    public void Partition(string groups)
    {
        var of = groups.Split('|').SelectMany(
            (group, i) => group.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(name => (name, i)))
            .ToDictionary();
        World.Network.Heal();
        foreach (var a in World.Machines)
        {
            foreach (var b in World.Machines.Where(b =>
                b != a && of.GetValueOrDefault(a.Name, -1) != of.GetValueOrDefault(b.Name, -2)))
            {
                World.Network.BlockLink(a.Name, b.Name, isSilent: false);
            }
        }
    }

    /// <summary>Only some pairs of nodes reach one another from now on.</summary>
    /// <param name="isSilent">Whether the other connections stay open.</param>
    public void KeepOnlyLinks(bool isSilent, params (string A, string B)[] links)
    {
        foreach (var (a, b) in World.Machines.SelectMany((a, i) =>
            World.Machines.Skip(i + 1).Select(b => (a.Name, b.Name))))
        {
            if (!links.Contains((a, b)) && !links.Contains((b, a)))
            {
                World.Network.BlockLink(a, b, isSilent);
            }
        }
    }

    /// <summary>All nodes reach one another, and all messages pass.</summary>
    public void Heal()
    {
        World.Network.Filter = (_, _, _) => true;
        World.Network.Heal();
    }

    /// <summary>Of the entries only those up to an index get through; everything else does.</summary>
    public void DropEntriesAbove(long index) =>
        World.Network.Filter =
            (_, _, message) => message is not EntriesMessage { Count: > 0 } entries || entries.FirstIndex <= index;

    /// <summary>Processes end, and their machines' memory is gone.</summary>
    public void Crash(params string[] names) => Array.ForEach(names, name => World.GetMachine(name).Crash());

    /// <summary>Nodes start on what their disks hold.</summary>
    public void Start(params string[] names) => Array.ForEach(names, name => World.GetMachine(name).Start());

    /// <summary>A node starts with an empty disk.</summary>
    public void RestartWithEmptyDisk(string name)
    {
        World.GetMachine(name).Wipe();
        World.GetMachine(name).Start();
    }

    /// <summary>A node dies in its next fsync, before that is done.</summary>
    public void CrashInNextSync(string name)
    {
        var disk = World.GetMachine(name).Disk;
        disk.NextSync = () =>
        {
            disk.NextSync = () => SyncOutcome.Succeeds;
            return SyncOutcome.CrashesBeforeSync;
        };
    }

    /// <summary>The end of a node's log.</summary>
    public long LastIndexOf(string name) => World.GetMachine(name).Replica!.Raft.LastIndex;

    /// <summary>A client writes, and waits for a tenth of a second.</summary>
    public void Write(string to, int count = 1, string key = "key")
    {
        for (; count > 0; count--)
        {
            var command = new SimulatedCommand(++_writes, [(key, KeyOperation.Put)]);
            var before = World.Oracle.CaptureClientKnowledge(key);
            var machine = World.GetMachine(to);
            machine.Propose(
                command.ToPendingCommand(), result => World.Oracle.OnWriteResult(machine, command, before, result));
            Wait(0.1);
        }
    }

    /// <summary>Some clients increment the same counter, each before it knows of the others.</summary>
    /// <param name="isExpensive">Whether that takes each of them long.</param>
    public void IncrementConcurrently(string to, int clients, bool isExpensive = false)
    {
        for (; clients > 0; clients--)
        {
            var command = new SimulatedCommand(++_writes, [("key", KeyOperation.Increment)], IsExpensive: isExpensive);
            var before = World.Oracle.CaptureClientKnowledge("key");
            var machine = World.GetMachine(to);
            machine.Propose(
                command.ToPendingCommand(), result => World.Oracle.OnWriteResult(machine, command, before, result));
        }

        Wait(1);
    }

    /// <summary>AVAILABLE: a client that tries all nodes in turn has a write committed again soon.</summary>
    /// <returns>After how many seconds.</returns>
    public double AssertWritesResume()
    {
        var isWritten = false;
        var seconds = 0.0;
        while (!isWritten)
        {
            foreach (var machine in World.Machines.Where(machine => machine.IsRunning))
            {
                var command = new SimulatedCommand(++_writes, [("key", KeyOperation.Put)], MustCommit: true);
                var before = World.Oracle.CaptureClientKnowledge("key");
                machine.Propose(command.ToPendingCommand(), result =>
                {
                    World.Oracle.OnWriteResult(machine, command, before, result);
                    isWritten |= result is WriteResult.Success;
                });
            }

            Wait(0.5);
            seconds += 0.5;
            if (seconds > WritesWithinSeconds)
            {
                World.Oracle.Fail(
                    $"AVAILABLE: nobody takes writes for {seconds} s, though some node hears a majority.");
            }
        }

        return seconds;
    }

    /// <summary>AVAILABLE: whoever has asked has an answer soon.</summary>
    public void AssertAllWritesComplete()
    {
        Wait(WritesWithinSeconds);
        if (World.Machines.Find(machine => machine.WaitingClients > 0) is { } silent)
        {
            World.Oracle.Fail($"AVAILABLE: after {WritesWithinSeconds} s {silent.Name} has not answered all clients.");
        }
    }

    /// <summary>Somebody changes the settings, where the leader is.</summary>
    public void ChangeSettings(Func<ClusterSettings, ClusterSettings> change) =>
        World.Leader!.Propose(
            new PendingCommand([], arrivedAt: 1) { UpdateSettings = change, RequiresCommit = true },
            World.Oracle.OnSettingsResult);

    /// <summary>A client asks for the latest value, and waits for a second.</summary>
    public void ReadLatest(string from)
    {
        var before = World.Oracle.CaptureClientKnowledge("key");
        var machine = World.GetMachine(from);
        machine.Post(replica =>
        {
            var read = machine.Store!.LogTail.Read("key"u8);
            replica.ConfirmLatest(default, read.Position, outcome =>
                World.Oracle.OnLatestRead(before, "key", replica.NowMs, outcome, read));
        });
        Wait(1);
    }
}
