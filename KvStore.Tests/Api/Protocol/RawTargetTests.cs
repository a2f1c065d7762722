using System.Net;

namespace KvStore.Tests.Api;

/// <summary>
/// The key is everything after <c>/keys/</c> in the raw request target, percent-decoded exactly once.
/// </summary>
[Collection(SharedCluster.Name)]
public sealed class RawTargetTests(TestCluster cluster)
{
    [Theory]
    [InlineData("/keys/..", "..")]
    [InlineData("/keys/.", ".")]
    [InlineData("/keys/%2E%2E", "..")]
    [InlineData("/keys/%2e%2e", "..")]
    [InlineData("/keys/../state", "../state")]
    [InlineData("/keys/a/../b", "a/../b")]
    [InlineData("/keys/a/b", "a/b")]
    [InlineData("/keys/a%2Fb", "a/b")]
    [InlineData("/keys/a%2fb", "a/b")]
    [InlineData("/keys/a%252Fb", "a%2Fb")]
    [InlineData("/keys/a%25252Fb", "a%252Fb")]
    [InlineData("/keys//", "/")]
    [InlineData("/keys//a", "/a")]
    [InlineData("/keys/a/", "a/")]
    [InlineData("/keys/a+b", "a+b")]
    [InlineData("/keys/a%20b", "a b")]
    [InlineData("/keys/%C3%A9", "é")]
    [InlineData("/keys/%c3%a9", "é")]
    [InlineData("/keys/e%CC%81", "e\u0301")]
    [InlineData("/keys/%F0%9F%98%80", "😀")]
    [InlineData("/keys/plain?db=0", "plain")]
    [InlineData("/keys/a%3Fb", "a?b")]
    [InlineData("/keys/%61%62%63", "abc")]
    [InlineData("/keys/http://x/keys/y", "http://x/keys/y")]
    [InlineData("/keys/key", "key")]
    [InlineData("/KEYS/any%2fcase", "any/case")]
    public async Task A_request_target_addresses_exactly_one_key(string target, string key)
    {
        (await cluster.Client.PutKeyAsync(key, $"of {target}")).AssertOk();

        (await RawHttp.GetAsync(cluster.Leader.Address, target)).AssertKeyValue(key, $"of {target}");
        Assert.Equal(key, (await RawHttp.DeleteAsync(cluster.Leader.Address, target)).Json.GetString("key"));
        (await RawHttp.GetAsync(cluster.Leader.Address, target)).AssertKeyNotFound();
    }

    [Theory]
    [InlineData("/keys/a%2Fb", "a/b")]
    [InlineData("/keys/..", "..")]
    [InlineData("/keys/x://y", "x://y")]
    [InlineData("/keys/plain?db=0", "plain")]
    public async Task A_target_in_absolute_form_addresses_the_same_key(string path, string key)
    {
        (await cluster.Client.PutKeyAsync(key, "v")).AssertOk();

        (await RawHttp.GetAsync(cluster.Leader.Address, cluster.Leader.Url + path)).AssertKeyValue(key, "v");
    }

    [Theory]
    [InlineData("/keys/%FF")]
    [InlineData("/keys/a%C3")]
    [InlineData("/keys/%C0%AF")]
    [InlineData("/keys/%ED%A0%80")]
    [InlineData("/keys/%F4%90%80%80")]
    [InlineData("/keys/%E2%82b")]
    public async Task Invalid_UTF8_is_400(string target)
    {
        foreach (var node in cluster.Nodes)
        {
            (await RawHttp.GetAsync(node.Address, target))
                .AssertProblem(HttpStatusCode.BadRequest, "The key in the path is not percent-encoded UTF-8");
        }
    }

    [Theory]
    [InlineData("/keys/%zz")]
    [InlineData("/keys/%")]
    [InlineData("/keys/a%2")]
    [InlineData("/keys/%4")]
    [InlineData("/keys/%%41")]
    [InlineData("/keys/%u0041")]
    [InlineData("/keys/100%")]
    public async Task A_malformed_escape_is_400(string target)
    {
        foreach (var method in (string[])["GET", "DELETE"])
        {
            (await RawHttp.SendAsync(cluster.Leader.Address, method, target))
                .AssertProblem(HttpStatusCode.BadRequest, "The key in the path is not percent-encoded UTF-8");
        }
    }

    [Fact]
    public async Task The_empty_key_is_404()
    {
        (await RawHttp.GetAsync(cluster.Leader.Address, "/keys/")).AssertKeyNotFound();
        (await RawHttp.DeleteAsync(cluster.Leader.Address, "/keys/")).AssertKeyNotFound();
    }

    [Theory]
    [InlineData("/./keys/there")]
    [InlineData("/state/../keys/there")]
    [InlineData("/%6Beys/there")]
    [InlineData("/%6Beys/a%2Fb")]
    public async Task A_path_that_matches_the_key_route_only_after_normalization_is_404(string target)
    {
        (await cluster.Client.PutKeyAsync("there", "v")).AssertOk();

        foreach (var method in (string[])["GET", "DELETE"])
        {
            (await RawHttp.SendAsync(cluster.Leader.Address, method, target))
                .AssertProblem(HttpStatusCode.NotFound, "Not Found");
        }

        (await cluster.Client.GetKeyAsync("there")).AssertOk();
    }

    [Fact]
    public async Task A_key_of_1_KiB_can_be_read_with_every_byte_escaped()
    {
        var key = string.Concat(Enumerable.Repeat("😀", 256));
        (await cluster.Client.PutKeyAsync(key, "v")).AssertOk();

        var target = "/keys/" + string.Concat(Encoding.UTF8.GetBytes(key).Select(b => $"%{b:x2}"));
        (await RawHttp.GetAsync(cluster.Leader.Address, target)).AssertKeyValue(key, "v");
    }

    [Fact]
    public async Task A_key_over_the_size_limit_is_404()
    {
        var target = "/keys/" + new string('k', 2000);

        (await RawHttp.GetAsync(cluster.Leader.Address, target)).AssertKeyNotFound();
        (await RawHttp.DeleteAsync(cluster.Leader.Address, target)).AssertKeyNotFound();
    }

    [Fact]
    public async Task Kestrel_rejects_a_null_byte_in_the_path_with_400() =>
        Assert.Equal(HttpStatusCode.BadRequest, (await RawHttp.GetAsync(cluster.Leader.Address, "/keys/a%00b")).Status);
}
