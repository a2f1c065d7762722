#if FAULT_POINTS
using Xunit.Abstractions;

namespace KvStore.Tests.Simulation;

/// <summary>Each mistake that one could make in the protocol breaks a promise in a short story, which ends well without it.</summary>
public sealed class MistakeTests(ITestOutputHelper output)
{
    private static readonly Dictionary<Mistake, Action<Script>> Stories = new()
    {
        [Mistake.ElectionByHalf] = it =>
        {
            // Three of six elect beside a leader that has the other two that it needs.
            it.Groups("leader follower1 follower2 | follower3 follower4 follower5");
            it.Wait(10);
            it.Write("leader");
        },

        [Mistake.WipedDiskVotes] = it =>
        {
            // A node loses what it had helped to commit, and helps to elect one that never had it.
            it.Groups("leader follower1 follower2 | follower3 follower4 follower5");
            it.Write("leader");
            it.Crash("leader", "follower2");
            it.Replace("follower1");
            it.Heal();
            it.Wait(20);
        },

        [Mistake.LeaderCountsBeforeFsync] = it => it.Write("leader"),

        [Mistake.ProbeDropsUncommitted] = it =>
        {
            // follower1 and follower2 have a committed entry and do not know that it is. One of them is elected, has the other drop
            // it, and dies.
            it.Groups("leader follower1 follower2 | follower3 follower4 follower5");
            it.World.Network.Passes = (_, _, message) => message is not AppendEntries { Count: 0 };
            it.Write("leader");
            it.LoseEntriesAbove(0);
            it.Crash("leader");
            it.Groups("follower1 follower2 follower3 follower4 follower5");
            it.Wait(10);
            it.Crash(it.Leader);
            it.Wait(20);
        },

        [Mistake.LongestLogWins] = it =>
        {
            // A leader that was alone has a long log, and the others have a short one that is committed.
            it.Groups("leader | follower1 follower2 follower3 follower4 follower5");
            it.Write("leader", count: 9);
            it.Wait(10);
            it.Write(it.Leader);
            it.Crash("leader", "follower1", "follower2", "follower3", "follower4", "follower5");
            it.Heal();
            it.Start("leader", "follower1", "follower2", "follower3", "follower4", "follower5");
            it.Wait(10);
        },

        [Mistake.CaughtUpDiskCounts] = NewDiskHearsAnOldLeader,
        [Mistake.NamedDiskCountsEarly] = NewDiskHearsAnOldLeader,

        [Mistake.CommitBeforeProbe] = it =>
        {
            // The old leader has entries that nobody else has, as many as others have committed in their place.
            it.Groups("leader | follower1 follower2 follower3 follower4 follower5");
            it.Write("leader", count: 3);
            it.Wait(10);
            it.Write(it.Leader, count: 5);
            it.Heal();
            it.Wait(3);
        },

        [Mistake.LagOutlivesEntry] = it =>
        {
            // An entry is cut from follower1 while its lag runs. The next leader has another one at that index, which does not reach
            // follower1 before the old lag ends.
            it.Groups("leader follower1 | follower2 follower3 follower4 follower5");
            it.Write("leader", count: 2);
            it.Wait(10);
            it.Groups("leader | follower1 follower2 follower3 follower4 follower5");
            it.LoseEntriesAbove(0);
            it.Wait(2);
            it.World.Network.Passes = (_, to, _) => to != "follower1";
            it.Write(it.Leader, count: 2);
            it.Wait(15);
        },

        [Mistake.LeaderResumesTerm] = it =>
        {
            // The leader sends an entry, dies before that is on its own disk, and numbers another one in its place.
            it.CrashInNextSync("leader");
            it.Write("leader");
            it.Wait(10);
        },

        [Mistake.OldTermCounted] = it =>
        {
            // Figure 8 of the Raft paper.
            var index = it.LastIndexOf("leader") + 1;
            it.Groups("leader | follower1 follower2 follower3 follower4 follower5");
            it.Write("leader");
            it.Crash("leader");
            it.LoseEntriesAbove(0);
            it.Wait(10);
            var second = it.Leader; // It has an entry of its own at that index, and nobody else has.
            it.Crash(second);
            it.Heal();
            it.LoseEntriesAbove(index);
            it.Start("leader");
            it.Wait(4); // Its old entry gets to all, and nothing of its new term.
            it.Crash("leader", second == "follower5" ? "follower4" : "follower5");
            it.Heal();
            it.Start(second);
            it.Wait(20);
        },

        [Mistake.MinorityLeaderHeard] = it =>
        {
            // The leader hears follower1 alone, without whose vote follower3 cannot lead.
            it.KeepLinks(
                isSilent: false,
                ("leader", "follower1"), ("follower3", "follower1"), ("follower3", "follower2"), ("follower3", "follower4"));
            it.RequireWrites();
        },

        [Mistake.NothingFetched] = it =>
        {
            // follower3 alone hears a majority, and lacks what follower1 and follower2 have.
            it.World.Network.Passes = (_, to, message) => to is "follower1" or "follower2" || message is not EntriesMessage { Count: > 0 };
            it.Write("leader");
            it.World.Network.Passes = (_, _, _) => true;
            it.KeepLinks(
                isSilent: false,
                ("follower3", "follower1"), ("follower3", "follower2"), ("follower3", "follower4"), ("follower3", "follower5"));
            it.RequireWrites();
        },

        [Mistake.WallClockLeads] = it =>
        {
            // For four seconds the leader's clock is an hour ahead.
            it.World.MachineOf("leader").WallError = TimeSpan.FromHours(1);
            it.Wait(4);
            it.World.MachineOf("leader").WallError = TimeSpan.Zero;
            it.Wait(4);
        },

        [Mistake.AnsweredBeforeCommit] = it =>
        {
            // The leader is alone when its write quorum is changed, and the others go on with the old one.
            it.Groups("leader | follower1 follower2 follower3 follower4 follower5");
            it.Configure(settings => settings with { WriteQuorum = 1 });
            it.Wait(10);
        },

        [Mistake.LatestAsksOne] = it =>
        {
            // The old leader has one follower left, and neither has heard that the others have elected another leader, who takes writes.
            it.Write("leader");
            it.Groups("leader follower1 | follower2 follower3 follower4 follower5");
            it.Wait(10);
            it.Write(it.Leader);
            it.ReadLatest("leader");
        },

        // What the second one has read has changed when its turn comes.
        [Mistake.StaleDecision] = it => it.CountAtOnce("leader", clients: 2),

        [Mistake.AnsweredBeforeSync] = it =>
        {
            it.CrashInNextSync("leader");
            it.Write("leader");
        },

        [Mistake.AnswersMixedUp] = it => it.CountAtOnce("leader", clients: 10),

        [Mistake.BatchWaitsForAll] = it =>
        {
            // Many write at once, several times, and then only one of them.
            it.CountAtOnce("leader", clients: 50);
            it.CountAtOnce("leader", clients: 50);
            it.CountAtOnce("leader", clients: 1);
            it.RequireAnswers();
        },

        [Mistake.LongCommandForgotten] = it =>
        {
            it.CountAtOnce("leader", clients: 30, isLong: true);
            it.RequireAnswers();
        },
    };

    public static TheoryData<string> Mistakes => [.. Enum.GetNames<Mistake>().Where(name => name != nameof(Mistake.None))];

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void Each_mistake_is_noticed(string name)
    {
        var mistake = Enum.Parse<Mistake>(name);
        Script? script = null;

        var fault = Simulation.FaultOf(mistake, () => Stories[mistake](script = NewScript(mistake)));
        output.WriteLine(string.Join(Environment.NewLine, script?.World.Notes ?? []));

        Assert.True(fault is not null, $"{mistake} was not noticed.");
        Assert.Matches("^(ONE LEADER|SAME LOG|COMMITTED STAYS|DURABLE|QUORUM|HONEST|LATEST|ISOLATED|SAME END|TIME|AVAILABLE)", fault);
    }

    [Theory]
    [MemberData(nameof(Mistakes))]
    public void Without_the_mistake_the_story_ends_well(string name)
    {
        var mistake = Enum.Parse<Mistake>(name);
        Script? script = null;

        var fault = Simulation.FaultOf(Mistake.None, () =>
        {
            Stories[mistake](script = NewScript(mistake));
            script.Heal();
            script.World.Machines.ForEach(machine => machine.Start());
            Simulation.RequireSameEnd(script.World);
        });
        output.WriteLine(string.Join(Environment.NewLine, script?.World.Notes ?? []));

        Assert.Null(fault);
    }

    private static Script NewScript(Mistake mistake) =>
        mistake == Mistake.LagOutlivesEntry ? new Script(writeQuorum: 1, lagMs: 15_000) : new Script();

    private static void NewDiskHearsAnOldLeader(Script it)
    {
        // The leader and follower1 have an entry that the others, who elect another leader, lack. One of those loses its disk, and
        // hears the old leader first: with it that one would have two followers again.
        it.Groups("leader follower1 | follower2 follower3 follower4 follower5");
        it.Write("leader");
        it.Wait(10);
        var victim = it.Leader == "follower5" ? "follower4" : "follower5";
        it.Groups($"leader follower1 {victim}");
        it.Replace(victim);
        it.Wait(5);
    }
}
#endif
