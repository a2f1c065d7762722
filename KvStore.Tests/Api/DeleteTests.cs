using System.Net;

namespace KvStore.Tests.Api;

/// <summary><c>DELETE /keys/{key}</c>.</summary>
[Collection(SharedCluster.Name)]
public sealed class DeleteTests(TestCluster cluster)
{
    [Fact]
    public async Task A_deleted_key_is_gone_from_every_node_and_every_list()
    {
        (await cluster.Client.PutKeyAsync("gone", "v")).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.DeleteKeyAsync("gone")).AssertJson(HttpStatusCode.OK);

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            (await node.Client.GetKeyAsync("gone")).AssertProblem(HttpStatusCode.NotFound, "Key not found");
            Assert.DoesNotContain(
                "gone", (await node.Client.FetchAsync("/keys")).AssertJson(HttpStatusCode.OK).GetStrings("keys"));
            var state = (await node.Client.FetchAsync("/state")).AssertJson(HttpStatusCode.OK);
            Assert.False(state.GetProperty("store").HasProperty("gone"));
            Assert.False(state.GetProperty("versions").HasProperty("gone"));
        }
    }

    [Fact]
    public async Task An_unknown_key_is_404_and_logs_nothing()
    {
        var before = await cluster.GetLastIndexAsync();

        (await cluster.Client.DeleteKeyAsync("unknown")).AssertProblem(HttpStatusCode.NotFound, "Key not found");

        Assert.Equal(before, await cluster.GetLastIndexAsync());
    }

    [Fact]
    public async Task A_second_delete_is_404_and_logs_nothing()
    {
        (await cluster.Client.PutKeyAsync("twice", "v")).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.DeleteKeyAsync("twice")).AssertJson(HttpStatusCode.OK);
        var before = await cluster.GetLastIndexAsync();

        (await cluster.Client.DeleteKeyAsync("twice")).AssertProblem(HttpStatusCode.NotFound, "Key not found");

        Assert.Equal(before, await cluster.GetLastIndexAsync());
    }

    [Fact]
    public async Task Of_many_deletes_at_once_exactly_one_succeeds()
    {
        (await cluster.Client.PutKeyAsync("raced", "v")).AssertJson(HttpStatusCode.OK);

        var answers = await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => cluster.Client.DeleteKeyAsync("raced")));

        Assert.Single(answers, answer => answer.Status == HttpStatusCode.OK);
        Assert.Equal(9, answers.Count(answer => answer.Status == HttpStatusCode.NotFound));
    }

    [Fact]
    public async Task A_key_can_be_written_again_after_its_delete()
    {
        (await cluster.Client.PutKeyAsync("again", "1")).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.DeleteKeyAsync("again")).AssertJson(HttpStatusCode.OK);
        (await cluster.Client.PutKeyAsync("again", "2")).AssertJson(HttpStatusCode.OK);

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal(
                "2", (await node.Client.GetKeyAsync("again")).AssertJson(HttpStatusCode.OK).GetString("value"));
        }
    }
}
