namespace KvStore.Tests.Simulation;

/// <summary>
/// Tests the oracle. For each <see cref="InjectedBug"/> a short scenario violates a guarantee with the bug, and passes
/// without it.
/// </summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class InjectedBugTests(ITestOutputHelper output)
{
    private const string GuaranteePattern = "^(Election Safety|Log Matching|Leader Completeness|Durability|Write Quorum"
        + "|Accurate Outcomes|Linearizability|Isolation|Convergence|Expiration Accuracy|Availability"
        + "|Recoverability|Bounded Resources|Session Consistency|Watch Consistency|Blocking|Exactly Once"
        + "|Index Consistency):";

    private const string LeaderIsolated = "leader | follower1 follower2 follower3 follower4 follower5";
    private const string LeaderWithOneFollower = "leader follower1 | follower2 follower3 follower4 follower5";
    private const string LeaderWithTwoFollowers = "leader follower1 follower2 | follower3 follower4 follower5";

    private static readonly Dictionary<InjectedBug, Action<Scenario>> Scenarios = new()
    {
        [InjectedBug.ElectionByHalf] = SplitIntoEqualHalves,
        [InjectedBug.CommitQuorumAssumesEvenSize] = WriteToTwoOfFive,
        [InjectedBug.SilentPeerStaysActive] = DropAllMessagesToLeader,
        [InjectedBug.StaleStoreKeepsId] = RollBackFollower,
        [InjectedBug.WipedStoreVotes] = WipeLastRunningCopyOfCommittedEntry,
        [InjectedBug.LeaderCountsBeforeFsync] = cluster => cluster.Write("leader"),
        [InjectedBug.ProbeDropsUncommitted] = FailOverBeforeFollowersLearnOfCommit,
        [InjectedBug.LongestLogWins] = RestartWithLongUncommittedLog,
        [InjectedBug.CaughtUpLearnerCounts] = ConnectWipedNodeToDeposedLeader,
        [InjectedBug.PromotionCountsBeforeCommit] = ConnectWipedNodeToDeposedLeader,
        [InjectedBug.CommitBeforeProbe] = RejoinWithConflictingEntries,
        [InjectedBug.LagOutlivesEntry] = TruncateLaggingEntry,
        [InjectedBug.LeaderResumesTerm] = RestartLeaderThatLostSentEntry,
        [InjectedBug.CommitsOldTermByCounting] = ReplayFigure8,
        [InjectedBug.MinorityLeaderBlocksElection] = ShareFollowerWithMinorityLeader,
        [InjectedBug.NoLogFetch] = LeaveOnlyOutdatedNodeElectable,
        [InjectedBug.WallClockIsClusterTime] = SkewLeaderClockBriefly,
        [InjectedBug.RespondsBeforeCommit] = ChangeSettingsOnIsolatedLeader,
        [InjectedBug.ReadIndexWithoutQuorum] = ReadFromDeposedLeader,
        [InjectedBug.SkipsValidation] = cluster =>
        {
            cluster.World.Leader!.LongRunningTime = TimeSpan.FromMilliseconds(10);
            cluster.IncrementConcurrently("leader", clients: 2, isExpensive: true);
        },
        [InjectedBug.RespondsBeforeFsync] = CrashLeaderDuringWrite,
        [InjectedBug.BatchAppliedTwice] = ExecutionScenarios.CountKeysAfterRestart,
        [InjectedBug.ResponsesMixedUp] = cluster => cluster.IncrementConcurrently("leader", clients: 10),
        [InjectedBug.GroupCommitWaitsForAllClients] = WriteAloneAfterBursts,
        [InjectedBug.LongRunningCommandNotReexecuted] = RunConflictingLongRunningCommands,
        [InjectedBug.RejectedReadRunsLater] = ExecutionScenarios.PipelineReadIntoFullLog,
        [InjectedBug.LongReadSeesLaterKeys] = ExecutionScenarios.ScanWhileKeysChange,
        [InjectedBug.LongReadRestarts] = ExecutionScenarios.ScanWhileKeysChange,
        [InjectedBug.ReadMissesRenewal] = cluster => ExecutionScenarios.RenewLockDuringSlowSync(cluster, false),
        [InjectedBug.ReadMissesFieldRenewal] = cluster => ExecutionScenarios.RenewLockDuringSlowSync(cluster, true),
        [InjectedBug.FieldExpiryNotValidated] = ExecutionScenarios.RenewFieldWhileLoopIsBusy,
        [InjectedBug.NewLeaderStaysBehind] = ClockScenarioTests.FailOverToNodeThatIsBehind,
        [InjectedBug.ReadIgnoresPreviousLease] = ClockScenarioTests.FailOverToNodeThatIsBehind,
        [InjectedBug.OneWallClockSetsUnixTime] = SkewLeaderClockBriefly,
        [InjectedBug.RestartIgnoresSteps] = ClockScenarioTests.RestartAfterSleep,
        [InjectedBug.RenewalIgnoresPreviousLease] = ExecutionScenarios.RenewLockDuringPreviousLease,
        [InjectedBug.TimeNotValidated] = ExecutionScenarios.ReadTimeConcurrently,
        [InjectedBug.WatchReadsUncommitted] = WatchAndBlockingScenarios.WatchFollowerInMinority,
        [InjectedBug.WatchIdPrecedesCommit] = WatchAndBlockingScenarios.WatchAheadOfStaleFollower,
        [InjectedBug.WatchIgnoresFlush] = WatchAndBlockingScenarios.FlushWatchedDatabase,
        [InjectedBug.SwapWakesNoClient] = WatchAndBlockingScenarios.SwapListIntoBlockedKey,
        [InjectedBug.DeposedLeaderKeepsClientsBlocked] = WatchAndBlockingScenarios.DeposeLeaderWithBlockedClient,
        [InjectedBug.EvictsUnappliedKey] = UpdateKeyWhileOthersFillTheCache,
        [InjectedBug.EvictsUnappliedLeaf] = cluster => cluster.Update("leader", KeyOperation.ChangeScores, count: 40),
        [InjectedBug.HashesComparedAcrossIndexes] = ComparisonTests.DelayRequestUntilAfterWrite,
        [InjectedBug.HashPluralityWins] = ComparisonTests.AlterHalfAndStopOneOther,
        [InjectedBug.CopiesCountAsWitnesses] = ComparisonTests.CopyWrongDataToMajority,
        [InjectedBug.SnapshotKeepsLineage] = ComparisonTests.CopyWrongDataToMajority,
        [InjectedBug.NewLeaderIgnoresLease] = LeaseTests.ElectAnotherLeaderDuringLease,
        [InjectedBug.LeaseOutlastsGrant] = LeaseTests.ElectAnotherLeaderDuringLease,
        [InjectedBug.GrantIsShortened] = LeaseTests.ElectAnotherLeaderAfterShorterRequest,
        [InjectedBug.RestartForgetsLease] = RestartFollowersDuringLease,
        [InjectedBug.DeposedLeaderKeepsLease] = TransferLeadership,
        [InjectedBug.LeaseIgnoresClockDrift] =
            cluster => LeaseTests.ElectAnotherLeaderDuringLease(cluster, LeaderLease.MaxClockDrift),
        [InjectedBug.LeaseReadSkipsCommit] = ReadUncommittedWrite,
        [InjectedBug.ReadIndexReused] = FollowerReadTests.ReadBehindDelayedResponse,
        [InjectedBug.FollowerReadSkipsCommit] = FollowerReadTests.ReadUncommittedWrite,
        [InjectedBug.FollowerExpiresByOwnClock] = FollowerReadTests.RenewLockBehindDelayedResponse,
        [InjectedBug.FollowerReadMissesRenewal] = FollowerReadTests.ReadLockBeforeRenewalArrives,
        [InjectedBug.ArchivesUncommittedEntries] = BackupScenarioTests.WriteToIsolatedLeader,
        [InjectedBug.DamagedVotersCountAsHealthy] = RebuildTests.DamageTooManyStoresAndRepairThem,
        [InjectedBug.PlaceholderAcceptsEntries] = RebuildTests.WriteWhileAnUnopenableStoreMustBeKept,
        [InjectedBug.RebuildingStoreServesReads] = cluster => RebuildTests.DamageStore(cluster, "follower1"),
        [InjectedBug.IgnoresFullDisk] = RebuildTests.WriteWhileAFollowersDiskIsFull,
        [InjectedBug.RefusedWriteIsLogged] = QuotaScenarioTests.WriteToFullCluster,
        [InjectedBug.QuotaIgnoresFollowers] = QuotaScenarioTests.SendBurstToSmallFollowers,
        [InjectedBug.SkipsJointConfiguration] = MembershipScenarioTests.AddSixthNodeDuringPartition,
        [InjectedBug.CommitsInOldConfigOnly] = MembershipScenarioTests.RemoveOnlyReachableFollower,
        [InjectedBug.ElectsInNewConfigOnly] = MembershipScenarioTests.SplitInHalvesDuringRemoval,
        [InjectedBug.LearnerCountsTowardsWriteQuorum] = MembershipScenarioTests.WriteWhileLearnerCatchesUp,
        [InjectedBug.RemovedNodeGetsVotes] = MembershipScenarioTests.CampaignAfterRemoval,
        [InjectedBug.RemovedNodeIsNotTold] = MembershipScenarioTests.RestartAfterRemoval,
        [InjectedBug.RecoverySetsNoFence] = RecoveryScenarios.ReconnectAheadOfDelayedWrite,
        [InjectedBug.RefusalSetsNoFence] = RecoveryScenarios.RegainQuorumWithinPipeline,
        [InjectedBug.AttemptOutlivesTerm] = RecoveryScenarios.DelayWriteUntilLaterTerm,
        [InjectedBug.RecoverySkipsWriteQuorum] = RecoveryScenarios.RecoverWhileFollowerIsDown,
        [InjectedBug.RecoveryPrecedesCommit] = RecoveryScenarios.RecoverOnLeaderInMinority,
        [InjectedBug.RecoveryIgnoresCompaction] = RecoveryScenarios.RecoverAfterCompaction,
        [InjectedBug.ReceiptOmitsReads] = RecoveryScenarios.CrashTwoLeaders,
        [InjectedBug.ElectionStartsLate] = LivenessScenarios.LoseLeaderForGood,
        [InjectedBug.TenfoldElectionTimeout] = LivenessScenarios.FreezeLeader,
        [InjectedBug.LeaderNeverYields] = LivenessScenarios.LeaveLeaderWithPoorQuorum,
        [InjectedBug.RebuiltNodeStaysUnhealthy] = LivenessScenarios.RemoveLostNodeDuringRebuild,
        [InjectedBug.StalledSnapshotResumesLate] = LivenessScenarios.LoseSnapshotChunk,
        [InjectedBug.EvictsFromOtherDatabase] = EvictionScenarioTests.FillVolatileCacheBesideOtherKeys,
        [InjectedBug.EvictsKeyWithoutTtl] = EvictionScenarioTests.FillVolatileCacheBesideOtherKeys,
        [InjectedBug.IndexMissesUpdate] = SearchSimulationTests.RenameIndexedKey,
        [InjectedBug.IndexedWriteOvertakes] = SearchSimulationTests.SearchLaggingFollower,
    };

    public static TheoryData<InjectedBug> Bugs =>
    [
        .. Enum.GetValues<InjectedBug>()
            .Except([InjectedBug.None, .. ShardSimulationTests.Violations.Keys])
            .Except(DisasterSimulationTests.Violations.Keys),
    ];

    [Theory]
    [MemberData(nameof(Bugs))]
    public async Task The_oracle_detects_the_bug(InjectedBug bug)
    {
        var failure = await MutantBuild.InvokeAsync<string?>(RunWithBug, bug, output);

        Assert.True(failure is not null, $"{bug} was not detected.");
        Assert.Matches(GuaranteePattern, failure);
        Assert.DoesNotContain("(invariant on", failure, StringComparison.Ordinal); // That would not test the oracle.
    }

    [Theory]
    [MemberData(nameof(Bugs))]
    public async Task The_scenario_passes_without_the_bug(InjectedBug bug) =>
        Assert.Null(await MutantBuild.InvokeAsync<string?>(RunWithoutBug, bug, output));

    // The oracle can object earlier, to a quorum or a lease. This checks that the scenario gets as far as the loss.
    [Fact]
    public async Task Without_a_joint_configuration_five_nodes_that_become_six_lose_a_committed_entry()
    {
        var failure = await MutantBuild.InvokeAsync<string?>(RunWithBug, InjectedBug.SkipsJointConfiguration, output);

        Assert.StartsWith("Leader Completeness:", failure);
    }

    // Three nodes try to elect a leader while the old leader still has a commit quorum.
    private static void SplitIntoEqualHalves(Scenario cluster)
    {
        cluster.Partition(LeaderWithTwoFollowers);
        cluster.Wait(10);
        cluster.Write("leader");
    }

    // The other three nodes elect a leader that lacks the entry.
    private static void WriteToTwoOfFive(Scenario cluster)
    {
        cluster.Partition("leader follower1 | follower2 follower3 follower4");
        cluster.Write("leader");
        cluster.Wait(10);
    }

    // The leader's heartbeats still arrive, so only the leader can notice that it has to be replaced.
    private static void DropAllMessagesToLeader(Scenario cluster)
    {
        cluster.World.Network.Filter = (_, to, _) => to != "leader";
        cluster.AssertWritesResume();
    }

    private static void RollBackFollower(Scenario cluster)
    {
        var follower = cluster.World.GetMachine("follower1");
        var copy = follower.CopyDisk();
        cluster.Write("leader", count: 3);
        follower.Crash();
        follower.RollBackDisk(copy);
        follower.Start();
        Simulation.AssertConvergence(cluster.World);
    }

    // follower1 loses an entry that it helped to commit, and its vote would elect a node that never had the entry.
    private static void WipeLastRunningCopyOfCommittedEntry(Scenario cluster)
    {
        cluster.Partition(LeaderWithTwoFollowers);
        cluster.Write("leader");
        cluster.Crash("leader", "follower2");
        cluster.RestartWithEmptyDisk("follower1");
        cluster.Heal();
        cluster.Wait(20);
    }

    // follower1 and follower2 have a committed entry but do not know that it is committed. One of them is elected,
    // probes the other, and crashes.
    private static void FailOverBeforeFollowersLearnOfCommit(Scenario cluster)
    {
        cluster.Partition(LeaderWithTwoFollowers);
        cluster.World.Network.Filter = (_, _, message) => message is not AppendEntries { Count: 0 };
        cluster.Write("leader");
        cluster.DropEntriesAbove(0);
        cluster.Crash("leader");
        cluster.Partition("follower1 follower2 follower3 follower4 follower5");
        cluster.Wait(10);
        cluster.Crash(cluster.Leader);
        cluster.Wait(20);
    }

    // The isolated leader has a long uncommitted log, and the other nodes have a short committed one.
    private static void RestartWithLongUncommittedLog(Scenario cluster)
    {
        cluster.Partition(LeaderIsolated);
        cluster.Write("leader", count: 9);
        cluster.Wait(10);
        cluster.Write(cluster.Leader);
        cluster.World.Machines.ForEach(machine => machine.Crash());
        cluster.Heal();
        cluster.World.Machines.ForEach(machine => machine.Start());
        cluster.Wait(10);
    }

    // The old leader and follower1 have an entry that the majority, which elects a new leader, lacks. A node of the
    // majority is wiped and reaches only the old leader, to which it would give a commit quorum again.
    private static void ConnectWipedNodeToDeposedLeader(Scenario cluster)
    {
        cluster.Partition(LeaderWithOneFollower);
        cluster.Write("leader");
        cluster.Wait(10);
        var victim = cluster.Leader == "follower5" ? "follower4" : "follower5";
        cluster.Partition($"leader follower1 {victim}");
        cluster.RestartWithEmptyDisk(victim);
        cluster.Wait(5);
    }

    // The old leader has uncommitted entries at indexes at which the majority has committed different ones.
    private static void RejoinWithConflictingEntries(Scenario cluster)
    {
        cluster.Partition(LeaderIsolated);
        cluster.Write("leader", count: 3);
        cluster.Wait(10);
        cluster.Write(cluster.Leader, count: 5);
        cluster.Heal();
        cluster.Wait(3);
    }

    // follower1 truncates an entry whose lag is still running. The new leader's entry at that index does not reach
    // follower1 before the old lag elapses.
    private static void TruncateLaggingEntry(Scenario cluster)
    {
        cluster.Partition(LeaderWithOneFollower);
        cluster.Write("leader", count: 2);
        cluster.Wait(10);
        cluster.Partition(LeaderIsolated);
        cluster.DropEntriesAbove(0);
        cluster.Wait(2);
        cluster.World.Network.Filter = (_, to, _) => to != "follower1";
        cluster.Write(cluster.Leader, count: 2);
        cluster.Wait(15);
    }

    private static void CrashLeaderDuringWrite(Scenario cluster)
    {
        cluster.CrashInNextSync("leader");
        cluster.Write("leader");
    }

    // The leader sends an entry, crashes before its own fsync, and after the restart reuses the entry's index.
    private static void RestartLeaderThatLostSentEntry(Scenario cluster)
    {
        CrashLeaderDuringWrite(cluster);
        cluster.Wait(10);
    }

    // Figure 8 of the Raft paper.
    private static void ReplayFigure8(Scenario cluster)
    {
        var index = cluster.LastIndexOf("leader") + 1;
        cluster.Partition(LeaderIsolated);
        cluster.DropEntriesAbove(0);
        cluster.Write("leader");
        cluster.Crash("leader");
        cluster.Wait(10);

        // The second leader has its own entry at that index, which no other node has.
        var secondLeader = cluster.Leader;
        cluster.Crash(secondLeader);
        cluster.Heal();

        // The first leader is re-elected and replicates its old entry, but nothing of its new term.
        cluster.World.Network.Filter = (from, _, message) => message is PreVote
            ? from == "leader"
            : message is not EntriesMessage { Count: > 0 } entries || entries.FirstIndex <= index;
        cluster.Start("leader");
        cluster.Wait(4);
        cluster.Crash("leader", secondLeader == "follower5" ? "follower4" : "follower5");
        cluster.Heal();
        cluster.Start(secondLeader);
        cluster.Wait(20);
    }

    // The leader reaches only follower1, whose vote follower3 needs to be elected.
    private static void ShareFollowerWithMinorityLeader(Scenario cluster)
    {
        cluster.KeepOnlyLinks(
            isSilent: false,
            ("leader", "follower1"),
            ("follower3", "follower1"),
            ("follower3", "follower2"),
            ("follower3", "follower4"));
        cluster.AssertWritesResume();
    }

    // Only follower3 reaches a majority, but it lacks an entry that follower1 and follower2 have.
    private static void LeaveOnlyOutdatedNodeElectable(Scenario cluster)
    {
        cluster.World.Network.Filter =
            (_, to, message) => to is "follower1" or "follower2" || message is not EntriesMessage { Count: > 0 };
        cluster.Write("leader");
        cluster.World.Network.Filter = null;
        cluster.KeepOnlyLinks(
            isSilent: false,
            ("follower3", "follower1"),
            ("follower3", "follower2"),
            ("follower3", "follower4"),
            ("follower3", "follower5"));
        cluster.AssertWritesResume();
    }

    private static void SkewLeaderClockBriefly(Scenario cluster)
    {
        var leader = cluster.World.GetMachine("leader");
        leader.WallClockSkew = TimeSpan.FromHours(1);
        cluster.Wait(4);
        leader.WallClockSkew = TimeSpan.Zero;
        cluster.Wait(4);
    }

    // The majority never sees the change and continues with the old write quorum.
    private static void ChangeSettingsOnIsolatedLeader(Scenario cluster)
    {
        cluster.Partition(LeaderIsolated);
        cluster.ChangeSettings(settings => settings with { WriteQuorum = 1 });
        cluster.Wait(10);
    }

    // Neither the old leader nor its one remaining follower knows that a new leader is accepting writes.
    private static void ReadFromDeposedLeader(Scenario cluster)
    {
        cluster.Write("leader");
        cluster.Partition(LeaderWithOneFollower);
        cluster.Wait(10);
        cluster.Write(cluster.Leader);
        cluster.ReadLinearizable("leader");
    }

    // The preferred leader campaigns as soon as it starts, while the isolated leader's lease is still valid.
    private static void RestartFollowersDuringLease(Scenario cluster)
    {
        cluster.Crash("leader");
        cluster.Wait(8);
        var holder = cluster.World.Leader!;
        cluster.WaitForLeaseRenewal();
        cluster.World.Network.Isolate(holder.Name);
        foreach (var machine in cluster.World.Machines.Where(machine => machine != holder).Reverse())
        {
            machine.Crash();
            machine.Start();
        }

        cluster.Wait(5);
    }

    private static void TransferLeadership(Scenario cluster)
    {
        cluster.ChangeSettings(settings => settings with { PreferredLeader = "follower1" });
        cluster.Wait(10);
    }

    private static void ReadUncommittedWrite(Scenario cluster)
    {
        cluster.WaitForLeaseRenewal();
        cluster.Partition(LeaderIsolated);
        cluster.Write("leader");
        cluster.ReadWithLease("leader", waitSeconds: 1);
    }

    private static void WriteAloneAfterBursts(Scenario cluster)
    {
        cluster.IncrementConcurrently("leader", clients: 50);
        cluster.IncrementConcurrently("leader", clients: 50);
        cluster.IncrementConcurrently("leader", clients: 1);
        cluster.AssertAllWritesComplete();
    }

    private static void RunConflictingLongRunningCommands(Scenario cluster)
    {
        cluster.IncrementConcurrently("leader", clients: 30, isExpensive: true);
        cluster.AssertAllWritesComplete();
    }

    // Between two increments, a command reads so many other keys that the cache has to evict.
    private static void UpdateKeyWhileOthersFillTheCache(Scenario cluster)
    {
        // The keys must exist, because missing ones cannot fill the cache.
        var others = Enumerable.Range(0, 1_000).Select(i => $"other{i}").ToList();
        foreach (var (number, keys) in others.Select(key => (key, KeyOperation.Put)).Chunk(50).Index())
        {
            cluster.Submit("leader", new SimulatedCommand(Id: 1_000 + (ulong)number, keys));
            cluster.Wait(0.1);
        }

        cluster.Wait(5);
        var reads = others.Select(key => (key, KeyOperation.PutIfAbsent));
        cluster.Update("leader", KeyOperation.Increment, count: 1); // Applied at once; the next waits for an interval.
        cluster.Wait(0.02);
        cluster.Update("leader", KeyOperation.Increment, count: 1);
        foreach (var (number, keys) in reads.Chunk(10).Index()) // A write with many keys would bypass the cache.
        {
            cluster.Submit("leader", new SimulatedCommand(Id: 100 + (ulong)number, keys));
        }

        cluster.Wait(0.03);
        cluster.Update("leader", KeyOperation.Increment, count: 1);
        cluster.Wait(0.1);
    }

    private static string? RunWithBug(InjectedBug bug, ITestOutputHelper output) =>
        RunScenario(bug, activeBug: bug, output, afterwards: _ => { });

    // This also shows that the mutations have no effect while they are inactive.
    private static string? RunWithoutBug(InjectedBug bug, ITestOutputHelper output) =>
        RunScenario(bug, activeBug: InjectedBug.None, output, afterwards: cluster =>
        {
            cluster.Heal();
            cluster.World.Machines.ForEach(machine => machine.Start());
            Simulation.AssertConvergence(cluster.World);
        });

    // Returns the description of the violated guarantee, or null if there is none.
    private static string? RunScenario(
        InjectedBug scenarioBug, InjectedBug activeBug, ITestOutputHelper output, Action<Scenario> afterwards)
    {
        Scenario? cluster = null;
        var (nodeCount, spareCount) = scenarioBug switch
        {
            InjectedBug.CommitQuorumAssumesEvenSize => (5, 0),
            InjectedBug.RebuiltNodeStaysUnhealthy => (3, 0),
            InjectedBug.SkipsJointConfiguration => (5, 1),
            InjectedBug.LearnerCountsTowardsWriteQuorum => (3, 1),
            InjectedBug.CommitsInOldConfigOnly or InjectedBug.ElectsInNewConfigOnly => (4, 0),
            _ => (World.DefaultMachineCount, 0),
        };
        var failure = Simulation.CaptureFailure(activeBug, () =>
        {
            cluster = scenarioBug switch
            {
                InjectedBug.LagOutlivesEntry => new Scenario(writeQuorum: 1, lagMs: 15_000),
                InjectedBug.LeaderNeverYields => new Scenario(
                    writeQuorum: 3, configure: options => options with { WriteTimeout = TimeSpan.FromSeconds(5) }),
                _ => new Scenario(cacheBytes: 4_000, nodeCount: nodeCount, spareCount: spareCount),
            };
            Scenarios[scenarioBug](cluster);
            afterwards(cluster);
        });
        output.WriteLine(string.Join(Environment.NewLine, cluster?.World.TraceLines ?? []));
        return failure;
    }
}
