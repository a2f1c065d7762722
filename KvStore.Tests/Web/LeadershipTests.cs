using KvStore.Client;
using KvStore.Web.Cluster;

namespace KvStore.Tests.Web;

/// <summary>Tests what the page says about the leader of a, b and c, when some of them do not answer.</summary>
public sealed class LeadershipTests
{
    [Theory]
    [InlineData("silent follows follows", "Node `a` does not answer this page, but its followers report it")]
    [InlineData("leads silent silent", "Node `a` is the leader")]
    [InlineData("leads down down", "Writes cannot be committed")]
    [InlineData("silent silent lost", "It is unknown whether the cluster has a leader")]
    [InlineData("silent lost lost", "The cluster has no leader.")]
    [InlineData("down down lost", "The cluster has no leader.")]
    public void A_node_that_does_not_answer_in_time_is_not_taken_for_down(string states, string headline)
    {
        var view = new ClusterStatus([.. states.Split(' ').Select((state, i) => CreateNode($"{"abc"[i]}", state))]);

        Assert.StartsWith(headline, Leadership.Describe(view));

        PolledNode CreateNode(string id, string state)
        {
            var status = state switch
            {
                "leads" => StubNodes.CreateStatus("leader", "a", term: 1, lastIndex: 0) with
                {
                    Followers = [CreateFollower("b"), CreateFollower("c")],
                },
                "follows" or "lost" => StubNodes.CreateStatus("follower", state == "lost" ? null : "a", 1, 0) with
                {
                    Nodes = [new OtherNodeInfo("a", "http://a", Connected: state == "follows", Cause: null)],
                },
                _ => null,
            };
            return StubNodes.CreateNode(id, status) with { IsSilent = state == "silent" };
        }

        FollowerInfo CreateFollower(string id)
        {
            var state = states.Contains("down") ? NodeCondition.Unreachable : NodeCondition.Healthy;
            return new(id, "follower", Term: 1, Address: "", state, Cause: null, Paused: false, "", 0, 0, 0, 0, 0);
        }
    }

    [Fact]
    public void A_name_is_marked_and_the_role_is_not() => Assert.Equal(
        "`leader` is the preferred leader, and the connection to `follower1` closed",
        DisplayFormat.MarkNames(
            "leader is the preferred leader, and the connection to follower1 closed", StubNodes.View));
}
