using KvStore.Cli.Cluster;
using KvStore.Client;

namespace KvStore.Tests.Cli;

/// <summary>How <c>kvstore status</c> merges responses that disagree, in a cluster of the nodes a and b.</summary>
public sealed class ClusterStatusBuilderTests
{
    [Fact]
    public void The_leader_with_the_highest_term_wins()
    {
        var status = Build(Leader("a", term: 1, followerState: "unreachable"), Leader("b", term: 2, "unreachable"));

        Assert.Equal("b", status.Leader);
        Assert.Equal(2, status.Term);
        Assert.False(status.Healthy);
    }

    [Fact]
    public void A_crashed_leader_that_a_follower_still_names_is_not_the_leader()
    {
        var status = Build(Follower("b", leader: "a", isConnected: false));

        Assert.Null(status.Leader);
        Assert.False(status.Healthy);
        Assert.Equal("unreachable", status.Nodes.Single(node => node.Id == "a").State);
    }

    [Fact]
    public void A_follower_that_reports_no_problem_gets_its_state_and_lag_from_the_leader()
    {
        var status = Build(Follower("b", leader: "a", isConnected: true), Leader("a", term: 1, "paused"));

        var follower = status.Nodes[1];
        Assert.Equal("paused", follower.State);
        Assert.Equal("because it is paused", follower.Problem);
        Assert.Equal(3, follower.LagEntries);
        Assert.False(status.Healthy);
    }

    [Fact]
    public void A_node_whose_store_is_unusable_explains_that_although_the_leader_cannot_reach_it()
    {
        var damaged = Follower("b", leader: null, isConnected: false) with
        {
            Problem = "The store is damaged.",
            Alarms = [new AlarmInfo("corruption", "A checksum is wrong.", DateTime.UnixEpoch)],
        };

        var node = Build(Leader("a", term: 1, "unreachable"), damaged).Nodes[1];

        Assert.Equal(("unhealthy", "The store is damaged."), (node.State, node.Problem));
    }

    [Fact]
    public void A_node_with_the_same_ID_in_another_cluster_is_ignored()
    {
        var foreign = Leader("a", term: 9, "healthy") with { ClusterId = "another" };

        var status = Build(Follower("b", leader: null, isConnected: false), foreign);

        Assert.Null(status.Leader);
        Assert.False(status.Nodes.Single(node => node.Id == "a").Responded);
    }

    [Fact]
    public void The_members_are_the_leaders_even_if_a_removed_node_responds_first()
    {
        var removed = Follower("c", leader: null, isConnected: false) with
        {
            Problem = "This node was removed.",
            Nodes = [],
            Members = [Member("a"), Member("c")],
        };
        var builder = new ClusterStatusBuilder(new NodeResponse(new Uri("http://c"), removed));
        Assert.Equal([new Uri("http://a")], builder.GetMissingAddresses());

        var leader = Leader("a", term: 1, "healthy") with { Members = [Member("a"), Member("b", "learner")] };
        var status = Build(removed, leader);

        Assert.Equal([("a", "voter"), ("b", "learner")], status.Nodes.Select(node => (node.Id, node.Membership)));
        Assert.Equal("c", Assert.Single(status.NonMembers).Id);
        Assert.True(status.Healthy);
    }

    [Fact]
    public void A_removed_node_does_not_speak_for_the_member_that_has_its_ID_now()
    {
        var removed = Follower("b", leader: null, isConnected: false) with
        {
            Problem = "This node was removed.",
            Members = [Member("a"), new("b", "http://old", "voter")],
        };

        var status = Build(removed, Leader("a", term: 1, "healthy") with { Members = [Member("a"), Member("b")] });

        Assert.False(status.Nodes[1].Responded);
        Assert.True(status.Healthy);
    }

    private static MemberInfo Member(string id, string role = "voter") => new(id, $"http://{id}", role);

    private static ClusterStatus Build(params ReplicationInfo[] infos)
    {
        var responses = Array.ConvertAll(infos, info => new NodeResponse(new Uri($"http://{info.Id}"), info));
        var builder = new ClusterStatusBuilder(responses[0]);
        Array.ForEach(responses[1..], builder.Add);
        return builder.Build();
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
