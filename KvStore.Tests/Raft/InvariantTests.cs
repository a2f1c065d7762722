using static KvStore.Tests.Raft.TestNodes;

namespace KvStore.Tests.Raft;

/// <summary>A node stops a driver that breaks the contract, instead of losing data.</summary>
public sealed class InvariantTests
{
    private static readonly Dictionary<string, Action<RaftNode>> Misuses = new()
    {
        ["Advance without Ready"] = node => node.Advance(TimeSpan.Zero),
        ["a message between Ready and Advance"] = node =>
        {
            node.Ready();
            node.Receive("a", term: 1, new TimeoutNow());
        },
        ["a step after Halt"] = node =>
        {
            node.Halt();
            node.Ready();
        },
        ["Advance after Halt"] = node =>
        {
            node.Ready();
            node.Halt();
            node.Advance(TimeSpan.Zero);
        },
        ["a read-index round on a follower"] = node => node.ReadIndex(),
        ["a proposal on a follower"] = node => node.Propose(count: 1, bytes: 100),
        ["applying an uncommitted entry"] = node => node.AppliedTo(6),
        ["applying backwards"] = node => node.AppliedTo(4),
        ["compacting an unapplied entry"] = node =>
        {
            node.Receive("a", term: 1, new Probe([new(1, 1)], LastIndex: 6, Number: 1, HasMajority: true, null));
            node.Receive("a", term: 1, new AppendEntries(6, Count: 1, Terms: null, Configs: null, LagMs: null));
            node.CompactLog(upTo: 6, retainedBytes: 0);
        },
    };

    public static TheoryData<string> Names => [.. Misuses.Keys];

    [Theory]
    [MemberData(nameof(Names))]
    public void A_misuse_violates_an_invariant(string name)
    {
        var node = CreateFollower("b", CreateConfig(["a", "b", "c"], writeQuorum: 1), lastIndex: 5);

        Assert.Throws<InvariantViolationException>(() => Misuses[name](node));
    }
}
