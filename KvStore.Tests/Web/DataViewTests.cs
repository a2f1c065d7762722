using KvStore.Client;
using KvStore.Web.Keys;

namespace KvStore.Tests.Web;

/// <summary>Tests what the Data view reads from each node, against stub nodes.</summary>
public sealed class DataViewTests
{
    private static readonly DataQuery Query = new(Database: 0, Prefix: []) { Key = [1] };

    [Fact]
    public async Task A_frozen_node_is_shown_as_not_answering()
    {
        using var nodes = new StubNodes((node, request) => node == "follower2" ? StubNodes.NoAnswer : Respond(request));
        using var http = new HttpMessageInvoker(nodes, disposeHandler: false);
        var client = new NodeClient(http) { SuppressesTracing = true, StatusTimeout = TimeSpan.FromMilliseconds(100) };

        var view = await DataView.LoadAsync(client, StubNodes.View, _ => null, Query, list: null, TestRun.Token);

        Assert.NotNull(view.Value);
        Assert.Equal("Not answering", view.Replicas[2].Error);
    }

    [Fact]
    public async Task Learners_are_listed_with_the_voters()
    {
        using var nodes = new StubNodes((_, request) => Respond(request));
        var learner = StubNodes.View.Nodes[1] with { Member = new("follower1", Url: null, MemberInfo.Learner) };
        var cluster = new ClusterStatus([StubNodes.View.Nodes[0], learner]);

        var view = await DataView.LoadAsync(nodes.Client, cluster, _ => null, Query, list: null, TestRun.Token);

        Assert.Equal(["leader", "follower1"], view.Replicas.Select(replica => replica.Node.Id));
    }

    [Fact]
    public void A_URL_holds_any_bytes_of_a_query()
    {
        var query = new DataQuery(3, Prefix: [.. @"a&b=#\x+ "u8]) { Key = [0xFF, 0], Index = [], Search = "%a%" };

        var read = DataQuery.FromUrl($"http://page/{query.ToUrl()}");

        Assert.Equivalent(query, read, strict: true);
    }

    private static object Respond(string request) => request.Contains("/value", StringComparison.Ordinal)
        ? new ValuePage(Key: null, [], Next: null)
        : new KeyPage([], [], HasMore: false, Version: 1);
}
