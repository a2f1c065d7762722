using System.Net;

namespace KvStore.Tests.Api;

/// <summary>Deleting a key with <c>DELETE /keys/{key}</c>.</summary>
[Collection(SharedCluster.Name)]
public sealed class DeleteTests(TestCluster cluster)
{
    [Fact]
    public async Task A_deleted_key_disappears_from_reads_and_listings_on_every_node()
    {
        (await cluster.Client.PutKeyAsync("gone", "v")).AssertOk();
        (await cluster.Client.DeleteKeyAsync("gone")).AssertOk();

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            (await node.Client.GetKeyAsync("gone")).AssertKeyNotFound();
            Assert.DoesNotContain("gone", (await node.Client.GetJsonAsync("/keys")).GetStrings("keys"));
            var state = await node.Client.GetJsonAsync("/state");
            Assert.False(state.GetProperty("store").HasProperty("gone"));
            Assert.False(state.GetProperty("versions").HasProperty("gone"));
        }
    }

    [Fact]
    public async Task Deleting_an_unknown_key_is_404_and_appends_no_log_entry()
    {
        var lastIndex = await cluster.GetLastIndexAsync();

        (await cluster.Client.DeleteKeyAsync("unknown")).AssertKeyNotFound();

        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
    }

    [Fact]
    public async Task A_second_delete_is_404_and_appends_no_log_entry()
    {
        (await cluster.Client.PutKeyAsync("twice", "v")).AssertOk();
        (await cluster.Client.DeleteKeyAsync("twice")).AssertOk();
        var lastIndex = await cluster.GetLastIndexAsync();

        (await cluster.Client.DeleteKeyAsync("twice")).AssertKeyNotFound();

        Assert.Equal(lastIndex, await cluster.GetLastIndexAsync());
    }

    [Fact]
    public async Task Exactly_one_of_several_concurrent_deletes_succeeds()
    {
        (await cluster.Client.PutKeyAsync("raced", "v")).AssertOk();

        var responses = await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => cluster.Client.DeleteKeyAsync("raced")));

        Assert.Single(responses, response => response.Status == HttpStatusCode.OK);
        Assert.Equal(9, responses.Count(response => response.Status == HttpStatusCode.NotFound));
    }

    [Fact]
    public async Task A_deleted_key_can_be_written_again()
    {
        (await cluster.Client.PutKeyAsync("again", "1")).AssertOk();
        (await cluster.Client.DeleteKeyAsync("again")).AssertOk();
        (await cluster.Client.PutKeyAsync("again", "2")).AssertOk();

        await cluster.WaitUntilVisibleEverywhereAsync();
        foreach (var node in cluster.Nodes)
        {
            Assert.Equal("2", await node.Client.GetValueAsync("again"));
        }
    }
}
