using System.Net;

namespace KvStore.Tests.Api;

/// <summary><c>/config/quorum</c>, which works without the cluster secret.</summary>
[Collection(SecuredCluster.Name)]
public sealed class QuorumConfigTests(SecuredCluster fixture) : IAsyncLifetime
{
    private readonly HttpClient _client = fixture.Cluster.Client;

    public async ValueTask InitializeAsync() => await fixture.ResetAsync();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task The_quorum_can_be_read()
    {
        var quorum = await _client.GetJsonAsync("/config/quorum");

        Assert.Equal(["quorum", "total_followers"], quorum.GetPropertyNames().Order());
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
        var oldQuorum = await GetQuorumAsync();

        var change = (await SetQuorumAsync($"{quorum}")).AssertOk();

        Assert.Equal("updated", change.GetString("status"));
        Assert.Equal(oldQuorum, change.GetInt64("old_quorum"));
        Assert.Equal(quorum, change.GetInt64("new_quorum"));
        Assert.Equal(5, change.GetInt64("total_followers"));
        Assert.Equal(quorum, await GetQuorumAsync());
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
        var before = await GetQuorumAsync();

        (await SetQuorumAsync(quorum)).AssertProblem(HttpStatusCode.BadRequest, "Quorum must be between 1 and 5");

        Assert.Equal(before, await GetQuorumAsync());
    }

    [Theory]
    [InlineData("\"3\"")]
    [InlineData("\"three\"")]
    [InlineData("true")]
    [InlineData("null")]
    [InlineData("2.5")]
    [InlineData("2.9999999999999999999")]
    [InlineData("0.99999999999999999999999")]
    [InlineData("25e-1")]
    [InlineData("[3]")]
    [InlineData("{\"quorum\":3}")]
    public async Task A_value_that_is_not_an_integer_is_422_and_changes_nothing(string quorum)
    {
        var before = await GetQuorumAsync();

        (await SetQuorumAsync(quorum)).AssertValidationProblem("quorum");

        Assert.Equal(before, await GetQuorumAsync());
    }

    [Fact]
    public async Task A_missing_quorum_is_422_and_changes_nothing()
    {
        var before = await GetQuorumAsync();

        (await _client.PostRawAsync("/config/quorum", "{}")).AssertValidationProblem("quorum");
        (await _client.PostRawAsync("/config/quorum", """{"new_quorum":2}""")).AssertValidationProblem("new_quorum");
        (await _client.PostRawAsync("/config/quorum", "")).AssertValidationProblem("body");
        (await _client.PostRawAsync("/config/quorum", "2")).AssertValidationProblem("body");
        (await _client.PostRawAsync("/config/quorum", "not JSON")).AssertValidationProblem("body");
        (await _client.RequestAsync(HttpMethod.Post, "/config/quorum", new StringContent("""{"quorum":2}""")))
            .AssertValidationProblem("body");

        Assert.Equal(before, await GetQuorumAsync());
    }

    [Fact]
    public async Task An_integer_may_have_a_fractional_part_of_zero() =>
        Assert.Equal(2, (await SetQuorumAsync("2.0")).AssertOk().GetInt64("new_quorum"));

    [Fact]
    public async Task A_new_quorum_applies_to_subsequent_writes()
    {
        (await SetQuorumAsync("5")).AssertOk();
        var write = (await _client.PutKeyAsync("k", "v")).AssertOk();
        Assert.Equal((5, 5), (write.GetInt64("write_quorum"), write.GetInt64("replicated_to")));

        (await SetQuorumAsync("1")).AssertOk();
        Assert.Equal(1, (await _client.PutKeyAsync("k", "v")).AssertOk().GetInt64("write_quorum"));
    }

    private Task<ApiResponse> SetQuorumAsync(string quorum) =>
        _client.PostRawAsync("/config/quorum", $$"""{"quorum":{{quorum}}}""");

    private async Task<long> GetQuorumAsync() =>
        (await _client.GetJsonAsync("/config/quorum")).GetInt64("quorum");
}
