using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Runs a cluster with random clients and faults, then repairs all faults and checks that the nodes converge.
/// </summary>
internal static class Simulation
{
    private const long MaxExpiredKeyAgeMs = 5_000;

    private static readonly TimeSpan ConvergenceTimeout = TimeSpan.FromSeconds(90);
    private static readonly TimeSpan MaxSnapshotAllowance = TimeSpan.FromMinutes(5); // A transfer may never end.
    private static readonly TimeSpan ConvergencePollInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>Runs a plan. The same plan always produces the same run.</summary>
    /// <param name="bug">A bug to activate, which needs the <see cref="MutantBuild"/>.</param>
    /// <param name="isTracing">Whether to record <see cref="SimulationResult.Trace"/>.</param>
    public static SimulationResult Run(SimulationPlan plan, InjectedBug bug = InjectedBug.None, bool isTracing = false)
    {
        if (plan.HasDisasters)
        {
            return DisasterSimulation.Run(plan, bug, isTracing);
        }

        if (plan.ShardCount > 1)
        {
            return ShardSimulation.Run(plan, bug, isTracing);
        }

        var world = new World(plan.Seed, isTracing, plan.NodeCount, plan.SpareCount) { Workloads = plan.Workloads };
        var faults = new FaultInjector(world);
        TimeSpan? longestOutage = null;
        var failure = CaptureFailure(bug, () =>
        {
            RandomizeParameters(world, plan);
            world.Trace($"Seed {plan.Seed} has {plan}");
            world.Count($"cluster of {plan.NodeCount}");

            // Skipping some random numbers changes all later choices.
            world.Random.NextBytes(new byte[plan.Timing * sizeof(long)]);
            StartWorkloads(world);
            RunFaultPhase(world, plan, faults);
            if (plan.HasLivenessPhase)
            {
                faults.RepairAll();
                Heal(world);
                longestOutage = RunLivenessPhase(world, plan, faults);
            }

            RunRecoveryPhase(world);
        });
        return new SimulationResult(
            failure, world.Oracle.CommitIndex, world.Time.Now, faults.Injected, world.Counts, world.TraceLines)
        {
            LongestOutage = longestOutage,
        };
    }

    /// <summary>Runs an action with a bug injected on the current thread.</summary>
    /// <returns>A description of the violated guarantee or unhandled exception; null on success.</returns>
    public static string? CaptureFailure(InjectedBug bug, Action action)
    {
        MutantBuild.Activate(bug);
        try
        {
            action();
            return null;
        }
        catch (GuaranteeViolationException e)
        {
            return e.Message;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return $"Unhandled exception: {e}";
        }
        finally
        {
            MutantBuild.Activate(InjectedBug.None);
        }
    }

    /// <summary>
    /// Checks the Convergence guarantee: runs until the members are settled, follow the preferred leader and have equal
    /// state, and the other nodes have stopped serving.
    /// </summary>
    public static void AssertConvergence(World world)
    {
        var deadline = world.Time.Now + ConvergenceTimeout;
        var extension = TimeSpan.Zero;
        var snapshots = new SnapshotProgress(world);
        byte[] comparedUpTo = [];
        while (FindDivergence(world) is { } divergence)
        {
            // A comparison takes a second for each range, so the first one can outlast any fixed time (seed 932453).
            if (world.Leader?.Replica!.Comparison.Progress is { CompletedPassMs: 0, NextKey: { } nextKey }
                && nextKey.AsSpan().SequenceCompareTo(comparedUpTo) > 0)
            {
                comparedUpTo = nextKey;
                extension += TimeSpan.FromSeconds(1);
            }

            if (extension < MaxSnapshotAllowance
                && snapshots.GetReceivers(world.Leader).Exists(peer => extension < GetSnapshotAllowance(world, peer)))
            {
                extension += ConvergencePollInterval;
            }

            if (world.Time.Now >= deadline + extension)
            {
                var elapsed = ConvergenceTimeout + extension;
                world.Oracle.Fail($"Convergence: after {elapsed.TotalSeconds} s without faults, {divergence}.");
            }

            RepairByHand(world);
            world.Time.RunUntil(world.Time.Now + ConvergencePollInterval);
        }
    }

    /// <summary>Does what the nodes' alarms and errors tell the operator to do.</summary>
    public static void RepairByHand(World world)
    {
        // The alarm of a node that has given up rebuilding tells the operator to restart it.
        world.Machines
            .FindAll(machine => machine.RebuildCount >= StoreSupervisor.MaxRebuilds
                && machine.Replica?.Health.Damage is not null)
            .ForEach(machine => machine.Restart());
        world.Divergences.RemoveIfLeftInClusterOfTwo();
        UpgradeOutdatedNodes(world);
    }

    /// <summary>Stops the workloads, heals the network, starts the nodes, and checks that they converge.</summary>
    public static void HealAndConverge(World world)
    {
        world.IsStopping = true;
        world.Network.MinDelayMs = 0;
        world.Network.MaxDelayMs = 1;
        Heal(world);

        // After many failures, Rule 13 delays a failback by up to 10 minutes unless the operator asks for it.
        world.Machines.ForEach(machine => machine.Post(replica => replica.RaftNode.ResetCooldowns()));
        AssertConvergence(world);
    }

    // A node that was no member while the format was raised is sent nothing (Rule 16), not even that it is removed. Its
    // error tells the operator to upgrade it.
    private static void UpgradeOutdatedNodes(World world)
    {
        var format = Math.Min(world.Leader?.Replica!.Raft.Format ?? 0, FormatVersions.Latest);
        foreach (var machine in world.Machines.FindAll(machine => machine.IsRunning && machine.Format < format))
        {
            machine.Format = format;
            machine.Restart();
        }
    }

    // With one row per chunk and a slow disk, a snapshot can take minutes. A peer may need two, if writes have outrun
    // the first (Rule 12), and reading a chunk takes half of the maximum on average.
    private static TimeSpan GetSnapshotAllowance(World world, Peer peer)
    {
        var readTime = TimeSpan.FromMilliseconds((double)peer.LastChunkNumber * world.MaxBackgroundWorkMs);
        return TimeSpans.Max(readTime, ConvergenceTimeout);
    }

    public static void RandomizeParameters(World world, SimulationPlan plan)
    {
        var writeQuorum = plan.NodeCount == 1 ? 0 : world.Random.Next(1, plan.NodeCount);
        world.Options = world.Options with
        {
            WriteQuorum = writeQuorum == plan.NodeCount / 2 ? null : writeQuorum,
            MaxDelayMs = world.Pick(0, 0, 300, 1000),
            Timeouts = world.OneIn(3) ? new RaftTimeouts(TimeSpan.FromSeconds(2)) : RaftTimeouts.Default,
            Limits = world.Options.Limits with { MaxPendingEntries = world.Pick(5, 60, 60) },
        };
        world.KeyCount = world.Pick(1, 5, 30);
        world.MemberBytes = world.Pick(1, 1, 120);
        if (world.MemberBytes > 1)
        {
            // The changes to sorted sets become large writes.
            world.Options = world.Options with { Limits = world.Options.Limits with { MaxEntryBytes = 400 } };
        }

        world.CacheBytes = world.Pick(400, 4_000, 12_000); // A cached key takes about 60 bytes, a tree 1,000.
        world.MaxThinkTimeMs = world.Pick(40, 200, 1000);
        world.MaxSyncMs = world.Pick(1, 5, 100);
        world.Network.MaxDelayMs = world.Pick(1, 10, 300);
        world.HasDistantNodes = plan.HasDistantNodes;
        world.Network.MinDelayMs = plan.HasDistantNodes && plan.Seed % 8 == 1
            ? 0.8 * world.Network.MaxDelayMs
            : 0;
        if (plan.HasShortLog)
        {
            // Any node that was down needs a snapshot. With a single chunk, several snapshots can arrive in one step;
            // with many chunks, faults can interrupt the transfer.
            var maxMessageBytes = world.Pick(30, 400, 1_500);
            var limits = world.Options.Limits with { RetainedLogBytes = 200, MaxMessageBytes = maxMessageBytes };
            world.Options = world.Options with { Limits = limits };
            world.MaxBackgroundWorkMs = world.Pick(20, 200);
        }

        if (world.CacheBytes == 400 && world.MaxSyncMs > 1)
        {
            var bulkLoad = world.MaxSyncMs == 5 ? BulkLoad.Rows : BulkLoad.Blobs;
            world.Members.ForEach(machine => machine.Disk.BulkLoad = bulkLoad);
        }

        world.UsesDatabases = world.Workloads.Overlaps([Workload.Databases, Workload.Eviction]);

        // Some clusters start in the middle of a rolling upgrade. A node that joins has the latest release.
        var isUpgrading = plan.Seed % 4 == 0 && plan.ShardCount == 1;
        foreach (var machine in world.Members)
        {
            var format = world.Random.Next(FormatVersions.OldestPeer, FormatVersions.Latest + 1);
            machine.Format = isUpgrading ? format : FormatVersions.Latest;
        }
    }

    // Runs before any node has started, so a workload may still change the options.
    private static void StartWorkloads(World world)
    {
        if (world.Workloads.Contains(Workload.Backups))
        {
            BackupWorkload.StartRandom(world);
        }

        if (world.Workloads.Contains(Workload.Eviction))
        {
            new SimulatedEvictionOperator(world).Start();
        }

        // The bound is redrawn in each iteration, which gives 1 to 8 clients.
        for (var clientId = 1; clientId <= world.Pick(1, 3, 8); clientId++)
        {
            new SimulatedClient(world, clientId).Start();
        }

        if (world.Workloads.Contains(Workload.Watchers))
        {
            new SimulatedWatcher(world).Start();
            new SimulatedWatcher(world).Start();
        }

        if (world.Workloads.Contains(Workload.BlockedClients))
        {
            SimulatedQueueClient.StartAll(world);
        }

        if (world.Workloads.Contains(Workload.Pipelines))
        {
            new SimulatedPipelineClient(world).Start();
        }

        if (world.Workloads.Contains(Workload.ProxySessions))
        {
            SimulatedProxySession.StartAll(world);
        }

        if (world.Workloads.Contains(Workload.LongReads))
        {
            new SimulatedScanClient(world).Start();
        }

        if (world.Workloads.Contains(Workload.FollowerReads))
        {
            new SimulatedReader(world).Start();
        }

        if (world.Workloads.Contains(Workload.Renewals))
        {
            new SimulatedLockClient(world, isField: false).Start();
            new SimulatedLockClient(world, isField: true).Start();
        }

        if (world.Workloads.Contains(Workload.StateComparison))
        {
            world.Divergences.StartComparing();
        }

        if (world.Workloads.Contains(Workload.Search))
        {
            SimulatedSearchClient.StartRandom(world);
        }
    }

    private static void RunFaultPhase(World world, SimulationPlan plan, FaultInjector faults)
    {
        faults.Start(plan.Schedule);
        world.Machines.ForEach(machine => world.Time.Schedule(world.PickDuration(maxMs: 2_000), machine.Start));
        world.Time.RunUntil(SimulationPlan.FaultPhaseDuration);
        world.AreFaultsOver = true;
    }

    // Returns the longest outage, or null if the cluster has no healthy core with nodes outside it.
    private static TimeSpan? RunLivenessPhase(World world, SimulationPlan plan, FaultInjector injector)
    {
        var faults = new PermanentFaults(world, injector);
        if (faults.Start(plan) is not { } core)
        {
            return null;
        }

        var check = new LivenessCheck(world, core);
        var longestOutage = check.RequireProgress();
        faults.End();
        if (world.HasChangedMembers && ClockFaults.AreTolerated(world, core.Nodes.Count))
        {
            check.RequireRemoval();
        }

        return longestOutage;
    }

    public static void Heal(World world)
    {
        world.Network.LossRate = 0;
        world.Network.DuplicationRate = 0;
        world.Machines.ForEach(machine => machine.Start());
        world.Network.Heal();
        world.Machines.ForEach(machine => machine.Post(replica => ResumeReplication(replica.RaftNode)));
    }

    private static void RunRecoveryPhase(World world)
    {
        HealAndConverge(world);

        // The removed nodes that have stayed down return.
        if (world.Machines.Exists(machine => !machine.IsRunning))
        {
            world.Count("removed node returns late");
            world.Machines.ForEach(machine => machine.IsRetiring = false);
            Heal(world);
            AssertConvergence(world);
        }

        // Restarting all nodes checks that the state is durable.
        world.Machines.ForEach(machine => machine.Restart());
        AssertConvergence(world);
    }

    private static void ResumeReplication(RaftNode raft)
    {
        foreach (var peer in raft.Status.Peers)
        {
            raft.SetReplicationPaused(peer.Id, isPaused: false);
        }
    }

    private static string? FindDivergence(World world) => FindReplicationDivergence(world)
        ?? FindMembershipDivergence(world)
        ?? FindStateDivergence(world)
        ?? world.Oracle.FindWrongUnixTime()
        ?? world.ConvergenceChecks.Select(check => check()).FirstOrDefault(divergence => divergence is not null);

    // Returns null if all members are idle, follow the preferred leader and have applied the whole log.
    private static string? FindReplicationDivergence(World world)
    {
        if (world.Members.Find(machine => !machine.IsRunning) is { } stopped)
        {
            return $"{stopped.Name} is down";
        }

        if (world.Members.Find(machine => machine.StoreProblem is not null) is { } broken)
        {
            return $"the store of {broken.Name} has not recovered ({broken.StoreProblem})";
        }

        if (world.Machines.Find(machine => machine.PendingWriteCount + machine.PendingReadCount > 0) is { } busy)
        {
            return $"{busy.Name} has {busy.PendingWriteCount} pending writes and {busy.PendingReadCount} pending reads";
        }

        var nodes = world.Members.ConvertAll(machine => machine.Replica!.Raft);
        var latest = nodes.MaxBy(node => node.Term)!;
        if (latest.LeaderId is null || nodes.Exists(node => node.LeaderId != latest.LeaderId))
        {
            return $"the nodes follow {string.Join(", ", nodes.Select(DescribeLeader))}";
        }

        if (latest.Settings?.PreferredLeader != "" && latest.LeaderId != latest.Settings?.PreferredLeader)
        {
            return $"the leader is {latest.LeaderId}, but the preferred leader is {latest.Settings?.PreferredLeader}";
        }

        var lastIndexes = nodes.ConvertAll(node => node.LastIndex);
        var appliedIndexes = world.Members.ConvertAll(machine => machine.Replica!.Status.AppliedIndex);
        if (appliedIndexes.Exists(index => index != lastIndexes.Max()))
        {
            return $"the last indexes are {string.Join(", ", lastIndexes)}, "
                + $"but the applied indexes are {string.Join(", ", appliedIndexes)}";
        }

        return null;
    }

    // Returns null if no change is in progress, and every removed node that can find out knows that it is removed.
    private static string? FindMembershipDivergence(World world)
    {
        if (world.Oracle.PossibleConfigs.FirstOrDefault(config => !config.IsSettled) is { } unsettled)
        {
            return $"the members are still {unsettled}";
        }

        // A node that has never had an entry waits to be added, and one whose peers have all left cannot find out.
        var members = world.Members;
        var uninformed = world.Machines.Except(members).FirstOrDefault(
            machine => machine.Replica?.Raft is { IsRemoved: false } raft
                && (raft.State.BelongsToCluster || raft.MemberStatus == MemberStatus.Active)
                && members.Exists(member => machine.PeerIds.Contains(member.Name)));
        return uninformed is null ? null : $"{uninformed.Name} does not know that it is no member";
    }

    // Returns null if every state machine has the expected keys, elements and counts, and nothing to sweep.
    private static string? FindStateDivergence(World world)
    {
        var expected = world.Oracle.CommittedState;
        var expectedKeys = string.Join(' ', expected.StoredKeys.Select(
            key => $"{key.Key}={Encoding.UTF8.GetString(key.Value.Value!.Value.Span)}@{key.Value.Index}"));
        var expectedElements = string.Join(' ', expected.Collections
            .OrderBy(collection => collection.Key, StringComparer.Ordinal)
            .SelectMany(collection => collection.Value.Select(row => $"{collection.Key}{row.Key}={row.Value}")));
        foreach (var machine in world.Members)
        {
            using var view = machine.Replica!.Store.State.OpenAppliedView();
            var keyRows = view.AllRows().Where(row => !ElementRow.IsElementKey(row.Key.Span)).ToList();
            var keys = string.Join(' ', keyRows.Select(DescribeKey));
            if (keys != expectedKeys)
            {
                return $"{machine.Name} has the keys {keys} instead of {expectedKeys}";
            }

            if (!view.Catalog.Encode().SequenceEqual(expected.Catalog.Encode()))
            {
                return $"{machine.Name} has the catalog of entry {view.Catalog.Index}, not {expected.Catalog.Index}";
            }

            var elementRows = view.AllRows(from: ElementRow.ReservedEnd).ToList();
            var elements = string.Join(' ', elementRows.Select(DescribeElement));
            if (elements != expectedElements)
            {
                return $"{machine.Name} has the elements {elements} instead of {expectedElements}";
            }

            var elementCount = keyRows
                .Where(row => row.Type != DataType.String)
                .Sum(row => CollectionMetadata.Parser.ParseFrom(row.Value.Span).Count * GetRowsPerElement(row.Type));

            // A field's TTL has a row too. One that was dumped before a step of the wall clocks can last for hours.
            var expiryCount = elementRows.Count(row => row.ExpiresAtMs > 0);
            if (elementCount + expiryCount != elementRows.Count(row => !ElementRow.IsIndexKey(row.Key.Span)))
            {
                return $"the metadata on {machine.Name} counts {elementCount} elements, but it has {elements}";
            }

            var counts = machine.Store!.State.Cache.Entries.AppliedCounts;
            var namespaces = keyRows.ToLookup(row => StoredKey.GetNamespace(row.Key.Span));
            foreach (var ns in counts.Namespaces.Union(namespaces.Select(rows => rows.Key)))
            {
                if (counts[ns].Keys != namespaces[ns].Count()
                    || counts[ns].KeysWithExpiry != namespaces[ns].Count(row => row.ExpiresAtMs > 0))
                {
                    return $"{machine.Name} has {counts[ns]} in namespace {ns} for the keys {keys}";
                }

                if (expected.Catalog.FindDatabase(ns) is not { } database)
                {
                    return $"{machine.Name} has not deleted the keys of the abandoned namespace {ns}: {keys}";
                }

                var sizeBytes = namespaces[ns].Sum(row => GetSize(row));
                var group = machine.Store.State.LogTail.Eviction.GetGroup(database);
                var groupBytes = machine.Store.State.GetTotals(group.Databases).SizeBytes;
                var isTooLarge = group.MaxBytes > 0 && groupBytes > group.MaxBytes;
                if (counts[ns].SizeBytes != sizeBytes || (isTooLarge && group.Policy.CountCandidates(counts[ns]) > 0))
                {
                    return $"{machine.Name} counts {counts[ns].SizeBytes} of {sizeBytes} bytes for {keys} in {group}";
                }
            }

            var cutoffMs = machine.Replica.NowMs - MaxExpiredKeyAgeMs;
            if (keyRows.Exists(row => row.ExpiresAtMs > 0 && row.ExpiresAtMs < cutoffMs))
            {
                return $"{machine.Name} has not deleted keys that expired long ago: {keys}";
            }
        }

        return null;
    }

    private static long GetSize(StateRow row) => KeySize.OverheadBytes + row.Key.Length + row.Value.Length
        + (row.Type == DataType.String ? 0 : CollectionMetadata.Parser.ParseFrom(row.Value.Span).ElementBytes);

    private static int GetRowsPerElement(DataType type) => type == DataType.SortedSet ? 2 : 1;

    private static string DescribeLeader(RaftStatus node) =>
        $"{node.LeaderId ?? "no leader"} (last entry {node.State.Log.LastPosition}, commit index {node.CommitIndex}"
        + (node.State.IsStoreListed ? ")" : ", learner)");

    private static string DescribeKey(StateRow row) =>
        $"{KeyName.ToText(row.Key.Span)}={Encoding.UTF8.GetString(row.Value.Span)}@{row.Index}";

    private static string DescribeElement(StateRow row) =>
        $"{Convert.ToHexString(row.Key.Span[1..])}={Convert.ToHexString(row.Value.Span)}";
}
