using System.Net;
using System.Net.Http.Json;

namespace KvStore.Tests.Api;

/// <summary><c>/config/lag</c>, which needs the cluster secret to change the simulated lag.</summary>
public sealed class LagConfigTests(LagConfigTests.Fixture fixture) : IClassFixture<LagConfigTests.Fixture>
{
    private const string Secret = "test cluster secret";
    private const int MaxLagMs = TestNode.WriteTimeoutMs - 1;

    private readonly HttpClient _client = fixture.Cluster.Client;

    [Fact]
    public async Task The_lag_can_be_read_without_the_secret()
    {
        (await PostAsync(new { min_delay_ms = 10, max_delay_ms = 20 }, Secret)).AssertOk();

        var lag = await _client.GetJsonAsync("/config/lag");

        Assert.Equal(["max_delay_ms", "min_delay_ms"], lag.GetPropertyNames().Order());
        Assert.Equal((10, 20), (lag.GetInt64("min_delay_ms"), lag.GetInt64("max_delay_ms")));
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(0, MaxLagMs)]
    [InlineData(5, 5)]
    [InlineData(MaxLagMs, MaxLagMs)]
    public async Task A_range_below_the_write_timeout_can_be_set_with_the_secret(int min, int max)
    {
        var lag = (await PostAsync(new { min_delay_ms = min, max_delay_ms = max }, Secret)).AssertOk();

        Assert.Equal(min, lag.GetInt64("min_delay_ms"));
        Assert.Equal(max, lag.GetInt64("max_delay_ms"));
        Assert.Equal((min, max), await GetLagAsync());
    }

    [Theory]
    [InlineData("-1", "10")]
    [InlineData("10", "-1")]
    [InlineData("11", "10")]
    [InlineData("0", "20000")] // The write timeout.
    [InlineData("0", "4294967296")]
    [InlineData("0", "1e30")]
    [InlineData("-1e30", "10")]
    public async Task An_invalid_range_is_400_and_changes_nothing(string min, string max)
    {
        var before = await GetLagAsync();

        var response = await PostAsync($$"""{"min_delay_ms":{{min}},"max_delay_ms":{{max}}}""", Secret);

        var detail = response.AssertProblem(HttpStatusCode.BadRequest).GetString("detail");
        Assert.Contains($"{TestNode.WriteTimeoutMs}", detail, StringComparison.Ordinal);
        Assert.Equal(before, await GetLagAsync());
    }

    [Theory]
    [InlineData("""{"min_delay_ms":0}""", "max_delay_ms")]
    [InlineData("""{"max_delay_ms":0}""", "min_delay_ms")]
    [InlineData("""{}""", "max_delay_ms", "min_delay_ms")]
    [InlineData("""{"min_delay_ms":"0ms","max_delay_ms":1}""", "min_delay_ms")]
    [InlineData("""{"min_delay_ms":0,"max_delay_ms":0.5}""", "max_delay_ms")]
    [InlineData("""{"min_delay_ms":null,"max_delay_ms":1}""", "min_delay_ms")]
    [InlineData("""{"min_delay_ms":0,"max_delay_ms":true}""", "max_delay_ms")]
    [InlineData("[0,1]", "body")]
    public async Task A_bound_that_is_not_an_integer_is_422_and_changes_nothing(string body, params string[] fields)
    {
        var before = await GetLagAsync();

        (await PostAsync(body, Secret)).AssertValidationProblem(fields);

        Assert.Equal(before, await GetLagAsync());
    }

    [Theory]
    [InlineData(null)]
    [InlineData("wrong")]
    [InlineData("test cluster secre")]
    [InlineData("test cluster secretX")]
    [InlineData("TEST CLUSTER SECRET")]
    public async Task A_change_without_the_correct_secret_is_401_and_changes_nothing(string? secret)
    {
        var before = await GetLagAsync();

        var response = await PostAsync(new { min_delay_ms = 77, max_delay_ms = 78 }, secret);

        response.AssertProblem(HttpStatusCode.Unauthorized);
        Assert.Equal("Bearer", Assert.Single(response.Headers.WwwAuthenticate).Scheme);
        Assert.DoesNotContain(Secret, response.Text, StringComparison.OrdinalIgnoreCase);
        Assert.Equal(before, await GetLagAsync());
    }

    private Task<ApiResponse> PostAsync(object body, string? secret) =>
        _client.RequestAsync(HttpMethod.Post, "/config/lag", JsonContent.Create(body), secret);

    private Task<ApiResponse> PostAsync(string body, string secret) => _client.RequestAsync(
        HttpMethod.Post, "/config/lag", new StringContent(body, Encoding.UTF8, "application/json"), secret);

    private async Task<(long Min, long Max)> GetLagAsync()
    {
        var lag = await _client.GetJsonAsync("/config/lag");
        return (lag.GetInt64("min_delay_ms"), lag.GetInt64("max_delay_ms"));
    }

    /// <summary>
    /// A cluster for these tests alone. Entries that are appended under a long lag stay invisible on followers even
    /// after the lag is lowered, which would stall any other test that waits for a follower.
    /// </summary>
    public sealed class Fixture : IAsyncLifetime
    {
        public TestCluster Cluster { get; } = new() { Size = 2, Secret = Secret };

        public ValueTask InitializeAsync() => Cluster.InitializeAsync();

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}
