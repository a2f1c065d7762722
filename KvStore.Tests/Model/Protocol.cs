using System.Collections.Immutable;
using System.Runtime.InteropServices;

namespace KvStore.Tests.Model;

/// <summary>One step of the model. Its description is empty unless the protocol describes its steps.</summary>
internal readonly record struct Step(State Next, string Description);

/// <summary>
/// The rules for elections, commits, reads and membership (Rules 3, 5, 9, 11, 14 and 22 of docs/replication.md),
/// written without reference to the implementation.
/// </summary>
/// <remarks>
/// The model has no messages. Three reductions keep it small, and none of them hides a violation:
/// <list type="bullet">
/// <item>
/// Terms run one after another. A store ignores earlier terms, so any execution can be sorted by term without a store
/// noticing. An election or a commit is then a single step, however late its messages were.
/// </item>
/// <item>
/// A store keeps only committed entries, and only minimal quorums act, because further entries and later terms only
/// make a store refuse more. In return, a candidate may first take any newer log that has ever existed. That covers
/// partial replication, log fetch, truncation, and a crash before an fsync.
/// </item>
/// <item>
/// A wiped store goes on voting and acknowledging, which covers its delayed messages. It only never receives a log that
/// lists its successor.
/// </item>
/// </list>
/// </remarks>
/// <param name="describesSteps">Whether steps get descriptions, which only a counterexample needs.</param>
internal sealed class Protocol(int nodeCount, ModelBug bug, bool describesSteps)
{
    /// <summary>Lists everything that can happen next.</summary>
    public IEnumerable<Step> GetSteps(State state)
    {
        var steps = Wipe(state).Concat(LearnOfListing(state));
        if (state.Leaders is [.., var leader])
        {
            steps = steps.Concat(Commit(state, leader)).Concat(Request(state, leader)).Concat(Advance(state, leader));
        }

        return state.Remaining.Terms > 0 ? steps.Concat(Elect(state, state.Leaders.Length + 1)) : steps;
    }

    /// <summary>Describes how a state violates a guarantee; null if it does not.</summary>
    public string? FindViolation(State state, Guarantee guarantee)
    {
        if (state.Leaders is not [.., var current])
        {
            return null;
        }

        switch (guarantee)
        {
            case Guarantee.ElectionSafety:
                return Elect(state, current.Term).Select(second => second.Description).FirstOrDefault();
            case Guarantee.LeaderCompleteness:
                return current.Last.Contains(state.Committed) ? null : $"The leader lacks {state.Committed}.";
            default:
                var stale = state.Leaders.FirstOrDefault(leader => leader != current && CanConfirmRead(state, leader));
                return stale is null ? null : $"{NodeSet.Name(stale.Node)} confirms a read in term {stale.Term}.";
        }
    }

    // A term's first entry is a configuration, so this implies that the leader has committed in its term.
    private static bool IsConfigCommitted(Leader leader) => leader.Committed?.Index >= leader.Last.ConfigIndex;

    private static ImmutableArray<ImmutableArray<Store>> UpdateStores(
        State state, NodeSet nodes, Func<int, int> storeOf, Func<Store, Store> change)
    {
        var stores = new ImmutableArray<Store>[state.Stores.Length];
        for (var node = 0; node < stores.Length; node++)
        {
            var own = state.Stores[node];
            stores[node] = nodes.Contains(node) ? own.SetItem(storeOf(node), change(own[storeOf(node)])) : own;
        }

        return ImmutableCollectionsMarshal.AsImmutableArray(stores);
    }

    private Step Append(State state, Leader leader, int node, Member member)
    {
        var entry = new Entry(leader.Last, leader.Term, leader.Last.Config.With(node, member));
        var next = state.WithLeader(leader with { Last = entry });
        if (!describesSteps)
        {
            return new Step(next, "");
        }

        var store = member.Store == Member.NoStore ? "no store" : $"store {member.Store}";
        return new Step(next, $"The leader appends {entry}: {NodeSet.Name(node)} is {member.Role} with {store}.");
    }

    private IEnumerable<Step> Wipe(State state)
    {
        for (var node = 0; node < nodeCount && state.Remaining.Wipes > 0; node++)
        {
            var next = state with
            {
                Stores = state.Stores.SetItem(node, state.Stores[node].Add(default)),
                Remaining = state.Remaining with { Wipes = state.Remaining.Wipes - 1 },
            };
            yield return new Step(next, describesSteps ? $"{NodeSet.Name(node)} gets an empty store." : "");
        }
    }

    // A store keeps its right to vote when it is removed, as one that never hears of its removal does.
    private IEnumerable<Step> LearnOfListing(State state)
    {
        for (var node = 0; node < nodeCount; node++)
        {
            for (var number = 0; number < state.Stores[node].Length; number++)
            {
                var store = state.Stores[node][number];
                if (!store.MayVote && state.Committed.FirstListing(node, number) is { } entry)
                {
                    var learned = new Store(Math.Max(store.Term, entry.Term), store.Last ?? entry, MayVote: true);
                    var description = describesSteps
                        ? $"{NodeSet.Name(node)} learns that {entry}, which lists its store, is committed."
                        : "";
                    yield return new Step(state.WithStore(node, number, learned), description);
                }
            }
        }
    }

    // The candidate's latest configuration, committed or not, names both the quorums and the stores that count.
    private IEnumerable<Step> Elect(State state, int term)
    {
        var logs = new List<Entry>(capacity: 16);
        state.AddEntriesTo(logs);
        foreach (var log in logs)
        {
            if (log.Term >= term)
            {
                continue;
            }

            var config = log.Config;
            int StoreOf(int node) =>
                bug == ModelBug.WipedStoreVotes ? state.Stores[node].Length - 1 : config.Members[node].Store;

            var voters = NodeSet.Where(nodeCount, node =>
                config.BothHalves.Contains(node) && GrantsVote(state.Stores[node][StoreOf(node)], log, term));
            if (!Elects(config, voters))
            {
                continue;
            }

            var first = new Entry(log, term, config);
            var remaining = state.Remaining with { Terms = state.Remaining.Terms - 1 };
            foreach (var candidate in Enumerable.Range(0, nodeCount).Where(voters.Contains))
            {
                var leaders = state.Leaders.Add(new Leader(candidate, StoreOf(candidate), first));
                foreach (var quorum in voters.MinimalQuorums(candidate, nodes => Elects(config, nodes)))
                {
                    var stores = UpdateStores(state, quorum, StoreOf, store => store with { Term = term });
                    var next = state with { Stores = stores, Leaders = leaders, Remaining = remaining };
                    var description = describesSteps
                        ? $"{quorum} elect {NodeSet.Name(candidate)} in term {term}, with {log} and {config}."
                        : "";
                    yield return new Step(next, description);
                }
            }
        }
    }

    // The latest configuration names the quorums, and the committed one names the stores that count.
    private IEnumerable<Step> Commit(State state, Leader leader)
    {
        var config = leader.Last.Config;
        var listing = bug == ModelBug.StoreCountsBeforeCommit ? leader.Last.Config : state.Committed.Config;
        int StoreOf(int node) => node == leader.Node ? leader.Store : listing.Members[node].Store;

        for (var entry = leader.Last; entry.Term == leader.Term && entry != leader.Committed; entry = entry.Previous!)
        {
            var followers = NodeSet.Where(
                nodeCount, node => StoreOf(node) != Member.NoStore && !entry.Supersedes(node, StoreOf(node)));
            var leaders = state.Leaders.SetItem(leader.Term - 1, leader with { Committed = entry });
            foreach (var quorum in followers.MinimalQuorums(leader.Node, nodes => Commits(config, nodes, leader)))
            {
                var stores =
                    UpdateStores(state, quorum, StoreOf, store => store with { Term = leader.Term, Last = entry });
                var next = state with { Stores = stores, Leaders = leaders, Committed = entry };
                yield return new Step(next, describesSteps ? $"{quorum} commit {entry}." : "");
            }
        }
    }

    // What clients and the operator ask for. Writes and changes to learners need not wait for anything.
    private IEnumerable<Step> Request(State state, Leader leader)
    {
        var config = leader.Last.Config;
        if (state.Remaining.Writes > 0)
        {
            var write = new Entry(leader.Last, leader.Term, config, isWrite: true);
            var next = state with { Remaining = state.Remaining with { Writes = state.Remaining.Writes - 1 } };
            yield return new Step(
                next.WithLeader(leader with { Last = write }), describesSteps ? $"A client writes {write}." : "");
        }

        if (state.Remaining.Changes == 0)
        {
            yield break;
        }

        var changed = state with { Remaining = state.Remaining with { Changes = state.Remaining.Changes - 1 } };
        for (var node = 0; node < nodeCount; node++)
        {
            var member = config.Members[node];
            var canRemoveVoter = IsConfigCommitted(leader) && !config.IsJoint && config.NewHalf.Count > 1;
            var skipsJoint = bug == ModelBug.SkipsJointConfiguration && node != leader.Node;
            Member? requested = member.Role switch
            {
                Role.Absent => new Member(Role.Learner),
                Role.Learner => new Member(Role.Absent),
                Role.Voter when canRemoveVoter && skipsJoint => new Member(Role.Absent),
                Role.Voter when canRemoveVoter => member with { Role = Role.Outgoing },
                _ => null,
            };
            if (requested is not null)
            {
                yield return Append(changed, leader, node, requested.Value);
            }
        }
    }

    // The configuration entries that the leader appends on its own.
    private IEnumerable<Step> Advance(State state, Leader leader)
    {
        var config = leader.Last.Config;
        var isCommitted = IsConfigCommitted(leader);
        var mayLeaveJoint = isCommitted || bug == ModelBug.LeavesJointBeforeCommit;
        for (var node = 0; node < nodeCount; node++)
        {
            var member = config.Members[node];
            if (member.Role == Role.Incoming && mayLeaveJoint)
            {
                yield return Append(state, leader, node, member with { Role = Role.Voter });
            }

            // An outgoing leader leaves its own removal to its successor.
            if (member.Role == Role.Absent || node == leader.Node)
            {
                continue;
            }

            if (member.Role == Role.Outgoing && mayLeaveJoint)
            {
                yield return Append(state, leader, node, new Member(Role.Absent));
            }

            for (var store = 0; store < state.Stores[node].Length && isCommitted; store++)
            {
                if (store != member.Store && !leader.Last.Supersedes(node, store))
                {
                    yield return Append(state, leader, node, member with { Store = store });
                }
                else if (member == new Member(Role.Learner, store) && state.Stores[node][store].MayVote
                    && !config.IsJoint)
                {
                    var role = bug == ModelBug.SkipsJointConfiguration ? Role.Voter : Role.Incoming;
                    yield return Append(state, leader, node, member with { Role = role });
                }
            }
        }
    }

    // A leader serves reads once it has committed in its term, and until it sees a later term.
    private bool CanConfirmRead(State state, Leader leader)
    {
        if (leader.Committed is null || state.Stores[leader.Node][leader.Store].Term > leader.Term)
        {
            return false;
        }

        var listed = leader.Committed.Config.Members;
        var confirming = NodeSet.Where(nodeCount, node =>
            listed[node].Store != Member.NoStore && state.Stores[node][listed[node].Store].Term <= leader.Term);
        return bug == ModelBug.ReadsInNewHalfOnly
            ? confirming.IsCommitQuorumOf(leader.Last.Config.NewHalf)
            : Commits(leader.Last.Config, confirming, leader);
    }

    private bool GrantsVote(Store store, Entry log, int term) =>
        store.Term < term
        && (store.MayVote || bug is ModelBug.WipedStoreVotes or ModelBug.StoreVotesBeforeCommit)
        && (store.Last is null || log.IsAtLeastAsNewAs(store.Last));

    private bool Elects(Configuration config, NodeSet nodes) =>
        (nodes.IsElectionQuorumOf(config.OldHalf) || bug == ModelBug.ElectsInNewHalfOnly)
        && (nodes.IsElectionQuorumOf(config.NewHalf) || bug == ModelBug.ElectsInOldHalfOnly);

    private bool Commits(Configuration config, NodeSet nodes, Leader leader)
    {
        var newHalf = config.NewHalf;
        if (bug == ModelBug.OutgoingLeaderCountsItself && !newHalf.Contains(leader.Node))
        {
            // The leader's copy stands in for that of a node of the new half.
            var missing = newHalf.Bits & ~nodes.Bits;
            var standIn = missing == 0 ? leader.Node : (int)uint.TrailingZeroCount(missing);
            return nodes.IsCommitQuorumOf(config.OldHalf) && nodes.With(standIn).IsCommitQuorumOf(newHalf);
        }

        return (nodes.IsCommitQuorumOf(config.OldHalf) || bug == ModelBug.CommitsInNewHalfOnly)
            && (nodes.IsCommitQuorumOf(newHalf) || bug == ModelBug.CommitsInOldHalfOnly);
    }
}
