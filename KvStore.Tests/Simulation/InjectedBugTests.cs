#if FAULT_POINTS
using Xunit.Abstractions;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Each mistake that one could make in the protocol breaks a promise in a short story, which ends well without it.
/// </summary>
public sealed class InjectedBugTests(ITestOutputHelper output)
{
    private static readonly Dictionary<InjectedBug, Action<Scenario>> Stories = new()
    {
        [InjectedBug.ElectionByHalf] = it =>
        {
            // Three of six elect beside a leader that has the other two that it needs.
            it.Partition("leader follower1 follower2 | follower3 follower4 follower5");
            it.Wait(10);
            it.Write("leader");
        },

        [InjectedBug.WipedStoreVotes] = it =>
        {
            // A node loses what it had helped to commit, and helps to elect one that never had it.
            it.Partition("leader follower1 follower2 | follower3 follower4 follower5");
            it.Write("leader");
            it.Crash("leader", "follower2");
            it.RestartWithEmptyDisk("follower1");
            it.Heal();
            it.Wait(20);
        },

        [InjectedBug.LeaderCountsBeforeFsync] = it => it.Write("leader"),

        [InjectedBug.ProbeDropsUncommitted] = it =>
        {
            // follower1 and follower2 have a committed entry and do not know that it is. One of them is elected, has
            // the other drop it, and dies.
            it.Partition("leader follower1 follower2 | follower3 follower4 follower5");
            it.World.Network.Filter = (_, _, message) => message is not AppendEntries { Count: 0 };
            it.Write("leader");
            it.DropEntriesAbove(0);
            it.Crash("leader");
            it.Partition("follower1 follower2 follower3 follower4 follower5");
            it.Wait(10);
            it.Crash(it.Leader);
            it.Wait(20);
        },

        [InjectedBug.LongestLogWins] = it =>
        {
            // A leader that was alone has a long log, and the others have a short one that is committed.
            it.Partition("leader | follower1 follower2 follower3 follower4 follower5");
            it.Write("leader", count: 9);
            it.Wait(10);
            it.Write(it.Leader);
            it.Crash("leader", "follower1", "follower2", "follower3", "follower4", "follower5");
            it.Heal();
            it.Start("leader", "follower1", "follower2", "follower3", "follower4", "follower5");
            it.Wait(10);
        },

        [InjectedBug.CaughtUpLearnerCounts] = NewDiskHearsAnOldLeader,
        [InjectedBug.PromotionCountsBeforeCommit] = NewDiskHearsAnOldLeader,

        [InjectedBug.CommitBeforeProbe] = it =>
        {
            // The old leader has entries that nobody else has, as many as others have committed in their place.
            it.Partition("leader | follower1 follower2 follower3 follower4 follower5");
            it.Write("leader", count: 3);
            it.Wait(10);
            it.Write(it.Leader, count: 5);
            it.Heal();
            it.Wait(3);
        },

        [InjectedBug.LagOutlivesEntry] = it =>
        {
            // An entry is cut from follower1 while its lag runs. The next leader has another one at that index, which
            // does not reach follower1 before the old lag ends.
            it.Partition("leader follower1 | follower2 follower3 follower4 follower5");
            it.Write("leader", count: 2);
            it.Wait(10);
            it.Partition("leader | follower1 follower2 follower3 follower4 follower5");
            it.DropEntriesAbove(0);
            it.Wait(2);
            it.World.Network.Filter = (_, to, _) => to != "follower1";
            it.Write(it.Leader, count: 2);
            it.Wait(15);
        },

        [InjectedBug.LeaderResumesTerm] = it =>
        {
            // The leader sends an entry, dies before that is on its own disk, and numbers another one in its place.
            it.CrashInNextSync("leader");
            it.Write("leader");
            it.Wait(10);
        },

        [InjectedBug.CommitsOldTermByCounting] = it =>
        {
            // Figure 8 of the Raft paper.
            var index = it.LastIndexOf("leader") + 1;
            it.Partition("leader | follower1 follower2 follower3 follower4 follower5");
            it.Write("leader");
            it.Crash("leader");
            it.DropEntriesAbove(0);
            it.Wait(10);
            var second = it.Leader; // It has an entry of its own at that index, and nobody else has.
            it.Crash(second);
            it.Heal();
            it.DropEntriesAbove(index);
            it.Start("leader");
            it.Wait(4); // Its old entry gets to all, and nothing of its new term.
            it.Crash("leader", second == "follower5" ? "follower4" : "follower5");
            it.Heal();
            it.Start(second);
            it.Wait(20);
        },

        [InjectedBug.MinorityLeaderBlocksElection] = it =>
        {
            // The leader hears follower1 alone, without whose vote follower3 cannot lead.
            it.KeepOnlyLinks(
                isSilent: false,
                ("leader", "follower1"),
                ("follower3", "follower1"),
                ("follower3", "follower2"),
                ("follower3", "follower4"));
            it.AssertWritesResume();
        },

        [InjectedBug.NoLogFetch] = it =>
        {
            // follower3 alone hears a majority, and lacks what follower1 and follower2 have.
            it.World.Network.Filter =
                (_, to, message) => to is "follower1" or "follower2" || message is not EntriesMessage { Count: > 0 };
            it.Write("leader");
            it.World.Network.Filter = (_, _, _) => true;
            it.KeepOnlyLinks(
                isSilent: false,
                ("follower3", "follower1"),
                ("follower3", "follower2"),
                ("follower3", "follower4"),
                ("follower3", "follower5"));
            it.AssertWritesResume();
        },

        [InjectedBug.WallClockIsClusterTime] = it =>
        {
            // For four seconds the leader's clock is an hour ahead.
            it.World.GetMachine("leader").WallClockSkew = TimeSpan.FromHours(1);
            it.Wait(4);
            it.World.GetMachine("leader").WallClockSkew = TimeSpan.Zero;
            it.Wait(4);
        },

        [InjectedBug.RespondsBeforeCommit] = it =>
        {
            // The leader is alone when its write quorum is changed, and the others go on with the old one.
            it.Partition("leader | follower1 follower2 follower3 follower4 follower5");
            it.ChangeSettings(settings => settings with { WriteQuorum = 1 });
            it.Wait(10);
        },

        [InjectedBug.ReadIndexWithoutQuorum] = it =>
        {
            // The old leader has one follower left, and neither has heard that the others have elected another leader,
            // who takes writes.
            it.Write("leader");
            it.Partition("leader follower1 | follower2 follower3 follower4 follower5");
            it.Wait(10);
            it.Write(it.Leader);
            it.ReadLatest("leader");
        },

        // What the second one has read has changed when its turn comes.
        [InjectedBug.SkipsValidation] = it => it.IncrementConcurrently("leader", clients: 2),

        [InjectedBug.RespondsBeforeFsync] = it =>
        {
            it.CrashInNextSync("leader");
            it.Write("leader");
        },

        [InjectedBug.ResponsesMixedUp] = it => it.IncrementConcurrently("leader", clients: 10),

        [InjectedBug.GroupCommitWaitsForAllClients] = it =>
        {
            // Many write at once, several times, and then only one of them.
            it.IncrementConcurrently("leader", clients: 50);
            it.IncrementConcurrently("leader", clients: 50);
            it.IncrementConcurrently("leader", clients: 1);
            it.AssertAllWritesComplete();
        },

        [InjectedBug.ExpensiveCommandNotReexecuted] = it =>
        {
            it.IncrementConcurrently("leader", clients: 30, isExpensive: true);
            it.AssertAllWritesComplete();
        },
    };

    public static TheoryData<string> Mistakes =>
        [.. Enum.GetNames<InjectedBug>().Where(name => name != nameof(InjectedBug.None))];

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void Each_mistake_is_noticed(string name)
    {
        var mistake = Enum.Parse<InjectedBug>(name);
        Scenario? script = null;

        var fault = Simulation.CaptureFailure(mistake, () => Stories[mistake](script = NewScript(mistake)));
        output.WriteLine(string.Join(Environment.NewLine, script?.World.TraceLines ?? []));

        Assert.True(fault is not null, $"{mistake} was not noticed.");
        Assert.Matches(
            "^(ONE LEADER|SAME LOG|COMMITTED STAYS|DURABLE|QUORUM|HONEST|LATEST|ISOLATED|SAME END|TIME|AVAILABLE)",
            fault);
    }

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void Without_the_mistake_the_story_ends_well(string name)
    {
        var mistake = Enum.Parse<InjectedBug>(name);
        Scenario? script = null;

        var fault = Simulation.CaptureFailure(InjectedBug.None, () =>
        {
            Stories[mistake](script = NewScript(mistake));
            script.Heal();
            script.World.Machines.ForEach(machine => machine.Start());
            Simulation.AssertConvergence(script.World);
        });
        output.WriteLine(string.Join(Environment.NewLine, script?.World.TraceLines ?? []));

        Assert.Null(fault);
    }

    private static Scenario NewScript(InjectedBug mistake) =>
        mistake == InjectedBug.LagOutlivesEntry ? new Scenario(writeQuorum: 1, lagMs: 15_000) : new Scenario();

    private static void NewDiskHearsAnOldLeader(Scenario it)
    {
        // The leader and follower1 have an entry that the others, who elect another leader, lack. One of those loses
        // its disk, and hears the old leader first: with it that one would have two followers again.
        it.Partition("leader follower1 | follower2 follower3 follower4 follower5");
        it.Write("leader");
        it.Wait(10);
        var victim = it.Leader == "follower5" ? "follower4" : "follower5";
        it.Partition($"leader follower1 {victim}");
        it.RestartWithEmptyDisk(victim);
        it.Wait(5);
    }
}
#endif
