using KvStore.Client;
using KvStore.Tests.Web;

namespace KvStore.Tests.Client;

/// <summary>How a status merges responses that disagree, in a cluster of the nodes a and b.</summary>
public sealed class ClusterStatusTests
{
    [Fact]
    public async Task The_leader_with_the_highest_term_wins()
    {
        var status = await PollAsync(Leader("a", term: 1, "unreachable"), Leader("b", term: 2, "unreachable"));

        Assert.Equal("b", status.LeaderId);
        Assert.Equal(2, status.Term);
        Assert.False(status.IsHealthy);
    }

    [Fact]
    public async Task A_crashed_leader_that_a_follower_still_names_is_not_the_leader()
    {
        var status = await PollAsync(Follower("b", leader: "a", isConnected: false));

        Assert.Null(status.LeaderId);
        Assert.False(status.IsHealthy);
        Assert.Equal("unreachable", status.GetCondition(status.Find("a")!).State);
    }

    [Fact]
    public async Task A_follower_that_reports_no_problem_gets_its_state_and_lag_from_the_leader()
    {
        var status = await PollAsync(Follower("b", leader: "a", isConnected: true), Leader("a", term: 1, "paused"));

        var follower = status.Nodes[1];
        Assert.Equal(new NodeCondition("paused", "because it is paused"), status.GetCondition(follower));
        Assert.Equal(3, status.GetProgress(follower)?.LagEntries);
        Assert.False(status.IsHealthy);
    }

    [Fact]
    public async Task A_node_whose_store_is_unusable_explains_that_although_the_leader_cannot_reach_it()
    {
        var damaged = Follower("b", leader: null, isConnected: false) with
        {
            Problem = "The store is damaged.",
            Alarms = [new AlarmInfo("corruption", "A checksum is wrong.", DateTime.UnixEpoch)],
        };

        var status = await PollAsync(Leader("a", term: 1, "unreachable"), damaged);

        Assert.Equal(new NodeCondition("unhealthy", "The store is damaged."), status.GetCondition(status.Nodes[1]));
    }

    [Fact]
    public async Task A_node_with_the_same_ID_in_another_cluster_is_ignored()
    {
        var foreign = Leader("a", term: 9, "healthy") with { ClusterId = "another" };

        var status = await PollAsync(Follower("b", leader: null, isConnected: false), foreign);

        Assert.Null(status.LeaderId);
        Assert.Null(status.Find("a")!.Status);
    }

    [Fact]
    public async Task The_members_are_the_leaders_even_if_a_removed_node_responds_first()
    {
        var removed = Follower("c", leader: null, isConnected: false) with
        {
            Problem = "This node was removed.",
            Nodes = [],
            Members = [Member("a"), Member("c")],
        };

        var leader = Leader("a", term: 1, "healthy") with { Members = [Member("a"), Member("b", "learner")] };
        var status = await PollAsync(seedCount: 1, removed, leader);

        Assert.Equal([("a", "voter"), ("b", "learner")], status.Nodes.Select(node => (node.Id, node.Member.Role)));
        Assert.Equal("c", Assert.Single(status.NonMembers).Id);
        Assert.True(status.IsHealthy);
    }

    [Fact]
    public async Task A_removed_node_does_not_speak_for_the_member_that_has_its_ID_now()
    {
        var removed = Follower("b", leader: null, isConnected: false) with
        {
            Problem = "This node was removed.",
            Members = [Member("a"), new("b", "http://old", "voter")],
        };

        var status = await PollAsync(removed, Leader("a", term: 1, "healthy"));

        Assert.Null(status.Nodes[1].Status);
        Assert.True(status.IsHealthy);
    }

    [Fact]
    public async Task A_deposed_leader_is_not_the_leader_although_its_successor_does_not_respond()
    {
        MemberInfo[] members = [Member("a"), Member("b"), Member("c")];
        var deposed = Leader("a", term: 1, "unreachable") with { Members = members };
        var follower = Follower("b", leader: "c", isConnected: false) with
        {
            Term = 2,
            Nodes = [new OtherNodeInfo("c", "http://c", Connected: true, Cause: null)],
            Members = members,
        };

        var status = await PollAsync(deposed, follower);

        Assert.Equal("c", status.LeaderId);
        Assert.Null(status.Leader);
    }

    [Fact]
    public async Task The_problems_of_the_other_nodes_replace_that_of_an_isolated_leader()
    {
        var leader = Leader("a", term: 1, "unreachable") with { Problem = "Start b." };
        var follower = Follower("b", leader: null, isConnected: false) with { Problem = "There is no leader." };

        Assert.Equal(["Start b."], (await PollAsync(leader)).GetProblems());
        Assert.Equal(["There is no leader."], (await PollAsync(leader, follower)).GetProblems());
    }

    private static MemberInfo Member(string id, string role = "voter") => new(id, $"http://{id}", role);

    private static Task<ClusterStatus> PollAsync(params ReplicationInfo[] infos) => PollAsync(infos.Length, infos);

    // The first nodes are the seeds, and the others have to be discovered.
    private static async Task<ClusterStatus> PollAsync(int seedCount, params ReplicationInfo[] infos)
    {
        using var nodes = new StubNodes((id, _) => Array.Find(infos, info => info.Id == id));
        Uri[] seeds = [.. infos.Take(seedCount).Select(info => new Uri($"http://{info.Id}"))];
        return await new ClusterClient(nodes.Client, seeds).GetStatusAsync(default);
    }

    private static string GetPeerId(string id) => id == "a" ? "b" : "a";

    private static ReplicationInfo Follower(string id, string? leader, bool isConnected) => new(
        Role: "follower",
        id,
        leader,
        LeaderSince: null,
        Term: 1,
        ClusterId: "cluster",
        StoreId: id,
        LastIndex: 7,
        CommitIndex: 7,
        AppliedIndex: 7,
        FirstIndex: 1,
        WriteQuorum: 1,
        PreferredLeader: "a",
        Problem: null,
        Followers: null,
        Nodes: [new OtherNodeInfo(GetPeerId(id), $"http://{GetPeerId(id)}", isConnected, Cause: null)],
        Alarms: [],
        new DiskInfo(UsedBytes: 0, AvailableBytes: 0),
        Backup: null,
        Members: [Member("a"), Member("b")]);

    private static ReplicationInfo Leader(string id, long term, string followerState)
    {
        var follower = new FollowerInfo(
            GetPeerId(id),
            Role: "follower",
            term,
            Address: $"http://{GetPeerId(id)}",
            followerState,
            Cause: $"because it is {followerState}",
            Paused: false,
            StoreId: null,
            MatchIndex: 4,
            VisibleIndex: 4,
            LagEntries: 3,
            LagSeconds: 1,
            SecondsSinceContact: 0);
        return Follower(id, id, true) with { Role = "leader", Term = term, Followers = [follower], Nodes = null };
    }
}
