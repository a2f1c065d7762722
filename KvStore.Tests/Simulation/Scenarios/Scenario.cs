using System.Runtime.CompilerServices;
using KvStore.Node.Configuration;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A simulated cluster that a test drives step by step. All durations are in virtual time.</summary>
internal sealed class Scenario
{
    private const double AvailabilityTimeoutSeconds = 10;
    private const string DefaultKey = "key";

    private ulong _lastCommandId;

    /// <summary>Starts the nodes, and waits until the node named "leader" has bootstrapped the cluster.</summary>
    /// <param name="writeQuorum">The number of followers that must acknowledge a write; null for the default.</param>
    /// <param name="lagMs">The simulated lag of every entry.</param>
    /// <param name="restored">A disk with a restored snapshot for the first node; null for an empty disk.</param>
    /// <param name="seed">The seed for IDs, timeouts and latencies.</param>
    /// <param name="retainedLogBytes">The size of the log that compaction leaves in place.</param>
    /// <param name="cacheBytes">The size of each node's cache.</param>
    /// <param name="limits">Replaces all limits, including <paramref name="retainedLogBytes"/>.</param>
    /// <param name="configure">Changes further options of the nodes.</param>
    /// <param name="nodeCount">The size of the cluster.</param>
    /// <param name="spareCount">The number of further nodes, which wait to be added.</param>
    /// <param name="prepare">Changes the machines before they start.</param>
    public Scenario(
        int? writeQuorum = 2,
        int lagMs = 0,
        MemoryDisk? restored = null,
        int seed = 1,
        int retainedLogBytes = 4_000,
        long cacheBytes = NodeStore.DefaultCacheBytes,
        RaftLimits? limits = null,
        Func<ReplicaOptions, ReplicaOptions>? configure = null,
        int nodeCount = World.DefaultMachineCount,
        int spareCount = 0,
        Action<World>? prepare = null)
    {
        World = new World(seed, isTracing: true, nodeCount, spareCount) { CacheBytes = cacheBytes };
        World.Options = World.Options with
        {
            WriteQuorum = writeQuorum,
            MinDelayMs = lagMs,
            MaxDelayMs = lagMs,
            WriteTimeout = TimeSpan.FromSeconds(60),

            // One batch per message, so that a filter can drop individual entries.
            Limits = limits ?? World.Options.Limits with { MaxMessageBytes = 1, RetainedLogBytes = retainedLogBytes },
        };
        World.Options = configure?.Invoke(World.Options) ?? World.Options;
        if (restored is not null)
        {
            using var store = NodeStore.Open(new MemoryEngine(restored.Copy()), "leader", new Random(seed));
            using var view = store.State.OpenAppliedView();
            var terms = LogTerms.From(store.Log.HardState.Terms);
            World.Oracle.OnRestored(World.Machines[0], store.State.AppliedIndex, terms, view.AllRows());
            World.Machines[0].Disk = restored;
        }

        prepare?.Invoke(World);
        World.Machines.ForEach(machine => machine.Start());
        Wait(2);
    }

    public World World { get; }

    /// <summary>The name of the leader with the highest term.</summary>
    public string Leader => World.Leader?.Name ?? throw new InvalidOperationException("There is no leader.");

    /// <summary>Returns the protocol state of a running node.</summary>
    public RaftStatus GetRaft(string name) => World.GetMachine(name).Replica!.Raft;

    /// <summary>Returns the last log index of a running node.</summary>
    public long LastIndexOf(string name) => GetRaft(name).LastIndex;

    /// <summary>Runs the simulation for the given time.</summary>
    public void Wait(double seconds) => World.Time.RunUntil(World.Time.Now + TimeSpan.FromSeconds(seconds));

    /// <summary>
    /// Partitions the network into groups, such as "leader follower1 | follower2 follower3". Nodes that are not listed
    /// are isolated. Replaces any earlier partition.
    /// </summary>
    public void Partition(string groups)
    {
        var members = Array.ConvertAll(groups.Split('|'), group => group.Split(' '));
        World.Network.Heal();
        BlockLinksExcept(
            (a, b) => Array.Exists(members, group => group.Contains(a) && group.Contains(b)), isSilent: false);
    }

    /// <summary>Blocks all links except the given ones.</summary>
    /// <param name="isSilent">Whether the blocked connections stay open.</param>
    public void KeepOnlyLinks(bool isSilent, params (string A, string B)[] links) =>
        BlockLinksExcept((a, b) => links.Contains((a, b)) || links.Contains((b, a)), isSilent);

    /// <summary>Removes all partitions and the message filter.</summary>
    public void Heal()
    {
        World.Network.Filter = null;
        World.Network.Heal();
    }

    /// <summary>Drops every message whose entries start above an index. All other messages are delivered.</summary>
    public void DropEntriesAbove(long index) => World.Network.Filter =
        (_, _, message) => message is not EntriesMessage { Count: > 0 } entries || entries.FirstIndex <= index;

    /// <inheritdoc cref="Machine.Crash"/>
    public void Crash(params string[] names) => Array.ForEach(names, name => World.GetMachine(name).Crash());

    /// <inheritdoc cref="Machine.Start"/>
    public void Start(string name) => World.GetMachine(name).Start();

    public void RestartWithEmptyDisk(string name)
    {
        World.GetMachine(name).Wipe();
        Start(name);
    }

    /// <summary>Makes a node crash during its next fsync, before the data is durable.</summary>
    public void CrashInNextSync(string name) => World.GetMachine(name).Disk.FailNextSync(SyncOutcome.CrashesBeforeSync);

    /// <summary>Sends writes to a node, and waits for 0.1 s after each.</summary>
    public void Write(string to, int count = 1, string key = DefaultKey)
    {
        for (var i = 0; i < count; i++)
        {
            Submit(to, CreateCommand(key, KeyOperation.Put));
            Wait(0.1);
        }
    }

    /// <summary>Increments one key from several clients at the same instant, and waits for 1 s.</summary>
    /// <param name="isExpensive">Whether the commands are too expensive to execute on the replication loop.</param>
    public void IncrementConcurrently(string to, int clients, bool isExpensive = false)
    {
        for (var i = 0; i < clients; i++)
        {
            Submit(to, CreateCommand(DefaultKey, KeyOperation.Increment) with { IsExpensive = isExpensive });
        }

        Wait(1);
    }

    /// <summary>Sends a series of commands that read a key and change it, and waits for 10 ms after each.</summary>
    public void Update(string to, KeyOperation operation, int count)
    {
        for (var i = 0; i < count; i++)
        {
            Submit(to, CreateCommand(DefaultKey, operation) with { MemberBytes = 200 });
            Wait(0.01);
        }
    }

    /// <summary>Sends a command to a node, and has the oracle check its result.</summary>
    public void Submit(
        string to, SimulatedCommand command, Action<WriteResult>? onResult = null, RelayedExecution? relayed = null)
    {
        var machine = World.GetMachine(to);
        var knowledge = World.Oracle.CaptureClientKnowledge(command.Keys);
        machine.Propose(command.ToPendingCommand(relayed: relayed), result =>
        {
            World.Oracle.OnWriteResult(machine, command, knowledge, result);
            onResult?.Invoke(result);
        });
    }

    /// <summary>Checks Availability: a client that keeps trying all nodes soon gets a write committed.</summary>
    /// <returns>The number of seconds until a write succeeded.</returns>
    public double AssertWritesResume()
    {
        const double RetrySeconds = 0.5;
        var hasSucceeded = false;
        var elapsedSeconds = 0.0;
        while (!hasSucceeded)
        {
            foreach (var machine in World.Machines.Where(machine => machine.IsRunning))
            {
                var command = CreateCommand(DefaultKey, KeyOperation.Put) with { RequiresCommit = true };
                Submit(machine.Name, command, result => hasSucceeded |= result is WriteResult.Success);
            }

            Wait(RetrySeconds);
            elapsedSeconds += RetrySeconds;
            if (elapsedSeconds > AvailabilityTimeoutSeconds)
            {
                World.Oracle.Fail(
                    $"Availability: no write succeeded for {elapsedSeconds} s, although a node reaches a majority.");
            }
        }

        return elapsedSeconds;
    }

    /// <summary>Checks Availability: every pending write soon gets a result.</summary>
    public void AssertAllWritesComplete()
    {
        Wait(AvailabilityTimeoutSeconds);
        if (World.Machines.Find(machine => machine.PendingWriteCount > 0) is { } stuck)
        {
            World.Oracle.Fail($"Availability: {stuck.Name} has pending writes after {AvailabilityTimeoutSeconds} s.");
        }
    }

    /// <summary>Submits a change of the cluster settings to the leader.</summary>
    public void ChangeSettings(Func<ClusterSettings, ClusterSettings> change) => World.Leader!.ChangeSettings(change);

    /// <summary>Asks the leader to add a node, and runs until it has responded.</summary>
    /// <returns>Whether the leader has accepted the change.</returns>
    public bool AddMember(string name, bool isReadReplica = false) =>
        AskLeader(leader => World.AddMember(leader, World.GetMachine(name), isReadReplica));

    /// <summary>Asks the leader to make a read replica a voter, and runs until it has responded.</summary>
    /// <returns>Whether the leader has accepted the change.</returns>
    public bool PromoteMember(string name) => AskLeader(leader => World.PromoteMember(leader, World.GetMachine(name)));

    /// <summary>Asks the leader to make a member a read replica, and runs until it has responded.</summary>
    /// <returns>Whether the leader has accepted the change.</returns>
    public bool DemoteMember(string name) => AskLeader(leader => World.DemoteMember(leader, World.GetMachine(name)));

    /// <summary>Asks the leader to remove a node, and runs until it has responded.</summary>
    /// <returns>Whether the leader has accepted the change.</returns>
    public bool RemoveMember(string name) => AskLeader(leader => World.RemoveMember(leader, World.GetMachine(name)));

    /// <summary>Runs until a condition holds, in steps that are shorter than most latencies.</summary>
    public void WaitUntil(Func<bool> condition, [CallerArgumentExpression(nameof(condition))] string text = "")
    {
        var deadline = World.Time.Now + TimeSpan.FromSeconds(3 * AvailabilityTimeoutSeconds);
        while (!condition())
        {
            if (World.Time.Now > deadline)
            {
                World.Oracle.Fail($"Availability: {text} is still false at {deadline.TotalSeconds:0} s.");
            }

            Wait(0.0001);
        }
    }

    /// <summary>Sends a linearizable read to a node, and waits for 1 s.</summary>
    public void ReadLinearizable(string from)
    {
        var knowledge = World.Oracle.CaptureClientKnowledge(DefaultKey);
        var machine = World.GetMachine(from);
        machine.Post(replica =>
        {
            var read = machine.Store!.State.LogTail.Read(Encoding.UTF8.GetBytes(DefaultKey));
            replica.Reads.ConfirmLinearizableRead(
                default,
                read.Position,
                outcome => World.Oracle.OnLinearizableRead(knowledge, DefaultKey, replica.NowMs, outcome, read));
        });
        Wait(1);
    }

    /// <summary>Reads from a node as a Redis client does, and waits for the given time.</summary>
    /// <returns>The outcome; null if the read is still waiting.</returns>
    public ReadOutcome? ReadWithLease(string from, double waitSeconds = 0)
    {
        ReadOutcome? result = null;
        World.GetMachine(from).ReadWithLease(DefaultKey, outcome => result = outcome);
        if (waitSeconds > 0)
        {
            Wait(waitSeconds);
        }

        return result;
    }

    /// <summary>
    /// Makes a follower campaign at once, as a delayed <see cref="TimeoutNow"/> from an abandoned transfer does.
    /// </summary>
    public void ForceCampaign(string follower) => World.GetMachine(follower).Post(replica => replica.Receive(
        replica.Raft.LeaderId!, new TimeoutNow { ClusterId = replica.Raft.ClusterId, Term = replica.Raft.Term }));

    /// <summary>Makes the leader start a transfer that its policy has not asked for.</summary>
    public void StartTransfer(string target) =>
        World.Leader!.Post(leader => leader.RaftNode.TransferLeadership(target, LeaderChange.Unknown));

    /// <summary>Runs until the leader has just renewed its lease.</summary>
    public void WaitForLeaseRenewal()
    {
        var leader = GetRaft(Leader);
        var previous = leader.LeaseExpiresAt;
        for (var i = 0; leader.LeaseExpiresAt == previous; i++)
        {
            Assert.True(i < 2_000, "The lease was not renewed.");
            Wait(0.001);
        }
    }

    private bool AskLeader(Func<Replica, bool> request)
    {
        bool? isAccepted = null;
        World.Leader!.Post(replica => isAccepted = request(replica));
        WaitUntil(() => isAccepted is not null);
        return isAccepted == true;
    }

    private SimulatedCommand CreateCommand(string key, KeyOperation operation)
    {
        _lastCommandId++;
        return new SimulatedCommand(_lastCommandId, [(key, operation)]);
    }

    private void BlockLinksExcept(Func<string, string, bool> isKept, bool isSilent)
    {
        foreach (var a in World.Machines)
        {
            foreach (var b in World.Machines.Skip(a.Index + 1).Where(b => !isKept(a.Name, b.Name)))
            {
                World.Network.BlockLink(a.Name, b.Name, isSilent);
            }
        }
    }
}
