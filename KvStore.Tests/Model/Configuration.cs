using System.Collections.Immutable;

namespace KvStore.Tests.Model;

/// <summary>A node's role. A configuration is joint while a node is incoming or outgoing.</summary>
internal enum Role : byte
{
    Absent,
    Learner,
    Incoming,
    Voter,
    Outgoing,
}

/// <param name="Store">Which of the node's successive stores is listed, starting at 0.</param>
internal readonly record struct Member(Role Role, int Store = Member.NoStore)
{
    public const int NoStore = -1;
}

/// <summary>The role and the listed store of every node, by node number.</summary>
internal sealed class Configuration
{
    public Configuration(ImmutableArray<Member> members)
    {
        Members = members;
        for (var node = 0; node < members.Length; node++)
        {
            if (members[node].Role is Role.Voter or Role.Outgoing)
            {
                OldHalf = OldHalf.With(node);
            }

            if (members[node].Role is Role.Voter or Role.Incoming)
            {
                NewHalf = NewHalf.With(node);
            }
        }
    }

    public ImmutableArray<Member> Members { get; }

    public NodeSet OldHalf { get; }

    public NodeSet NewHalf { get; }

    public NodeSet BothHalves => OldHalf.Union(NewHalf);

    public bool IsJoint => OldHalf != NewHalf;

    public Configuration With(int node, Member member) => new(Members.SetItem(node, member));

    public override string ToString() => IsJoint ? $"{OldHalf} and {NewHalf}" : $"{NewHalf}";
}
