using System.Net;

namespace KvStore.Tests.Api;

/// <summary><c>/config/quorum</c>, which needs no secret.</summary>
public sealed class QuorumConfigTests(SecuredCluster guarded) : IClassFixture<SecuredCluster>
{
    private readonly HttpClient _client = guarded.Client;

    [Fact]
    public async Task The_quorum_can_be_read()
    {
        (await ChangeAsync("3")).AssertJson(HttpStatusCode.OK);

        var quorum = (await _client.FetchAsync("/config/quorum")).AssertJson(HttpStatusCode.OK);

        Assert.Equal(["quorum", "total_followers"], quorum.EnumerateObject().Select(member => member.Name).Order());
        Assert.Equal(3, quorum.GetInt64("quorum"));
        Assert.Equal(5, quorum.GetInt64("total_followers"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(5)]
    public async Task Every_quorum_from_1_to_the_number_of_followers_can_be_set(int quorum)
    {
        var old = await QuorumAsync();

        var change = (await ChangeAsync($"{quorum}")).AssertJson(HttpStatusCode.OK);

        Assert.Equal("updated", change.GetString("status"));
        Assert.Equal(old, change.GetInt64("old_quorum"));
        Assert.Equal(quorum, change.GetInt64("new_quorum"));
        Assert.Equal(5, change.GetInt64("total_followers"));
        Assert.Equal(quorum, await QuorumAsync());
        Assert.Equal(quorum, (await _client.FetchAsync("/")).Json.GetInt64("write_quorum"));
    }

    [Theory]
    [InlineData("0")]
    [InlineData("6")]
    [InlineData("-1")]
    [InlineData("-0")]
    [InlineData("2147483648")]
    [InlineData("4294967298")]
    [InlineData("9223372036854775808")]
    [InlineData("1e30")]
    [InlineData("-1e30")]
    [InlineData("1e400")]
    [InlineData("1e99999999999999999999")]
    [InlineData("60.0")]
    public async Task A_number_out_of_range_is_400_and_changes_nothing(string quorum)
    {
        var before = await QuorumAsync();

        (await ChangeAsync(quorum)).AssertProblem(HttpStatusCode.BadRequest, "Quorum must be between 1 and 5");

        Assert.Equal(before, await QuorumAsync());
    }

    [Theory]
    [InlineData("\"3\"")]
    [InlineData("true")]
    [InlineData("null")]
    [InlineData("2.5")]
    [InlineData("2.9999999999999999999")]
    [InlineData("0.99999999999999999999999")]
    [InlineData("25e-1")]
    [InlineData("[3]")]
    [InlineData("{\"quorum\":3}")]
    public async Task What_is_not_a_whole_number_is_422_and_changes_nothing(string quorum)
    {
        var before = await QuorumAsync();

        (await ChangeAsync(quorum)).AssertValidationProblem("quorum");

        Assert.Equal(before, await QuorumAsync());
    }

    [Fact]
    public async Task A_missing_quorum_is_422_and_changes_nothing()
    {
        var before = await QuorumAsync();

        (await _client.PostRawAsync("/config/quorum", "{}")).AssertValidationProblem("quorum");
        (await _client.PostRawAsync("/config/quorum", """{"new_quorum":2}""")).AssertValidationProblem("quorum");
        (await _client.PostRawAsync("/config/quorum", "")).AssertValidationProblem("body");
        (await _client.PostRawAsync("/config/quorum", "2")).AssertValidationProblem("body");
        (await _client.PostRawAsync("/config/quorum", "not JSON")).AssertValidationProblem("body");
        (await _client.RequestAsync(HttpMethod.Post, "/config/quorum", new StringContent("""{"quorum":2}""")))
            .AssertValidationProblem("body");

        Assert.Equal(before, await QuorumAsync());
    }

    [Fact]
    public async Task A_whole_number_may_be_written_with_a_fraction_of_zero() =>
        Assert.Equal(2, (await ChangeAsync("2.0")).AssertJson(HttpStatusCode.OK).GetInt64("new_quorum"));

    [Fact]
    public async Task It_is_in_force_for_writes_that_start_after_it()
    {
        (await ChangeAsync("5")).AssertJson(HttpStatusCode.OK);
        var write = (await _client.PutKeyAsync("k", "v")).AssertJson(HttpStatusCode.OK);
        Assert.Equal((5, 5), (write.GetInt64("write_quorum"), write.GetInt64("replicated_to")));

        (await ChangeAsync("1")).AssertJson(HttpStatusCode.OK);
        Assert.Equal(1, (await _client.PutKeyAsync("k", "v")).AssertJson(HttpStatusCode.OK).GetInt64("write_quorum"));
    }

    private Task<ApiResponse> ChangeAsync(string quorum) =>
        _client.PostRawAsync("/config/quorum", $$"""{"quorum":{{quorum}}}""");

    private async Task<long> QuorumAsync() =>
        (await _client.FetchAsync("/config/quorum")).AssertJson(HttpStatusCode.OK).GetInt64("quorum");
}
