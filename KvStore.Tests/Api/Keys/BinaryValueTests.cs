using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>Values that are not valid UTF-8, which JSON carries as base64.</summary>
[Collection(SharedCluster.Name)]
public sealed class BinaryValueTests(TestCluster cluster)
{
    private static readonly string Base64 = Convert.ToBase64String([0xFF, 0, 0xC3, 0x28]);

    [Fact]
    public async Task A_binary_value_round_trips_on_every_node()
    {
        Assert.Equal(Base64, (await WriteAsync("bytes", Base64)).AssertOk().GetString("value_base64"));
        await cluster.WaitUntilVisibleEverywhereAsync();

        foreach (var node in cluster.Nodes)
        {
            var read = (await node.Client.GetKeyAsync("bytes")).AssertOk();
            Assert.Equal(
                (JsonValueKind.Null, Base64), (read.GetProperty("value").ValueKind, read.GetString("value_base64")));
            var state = await node.Client.GetJsonAsync("/state");
            Assert.Equal(JsonValueKind.Null, state.GetProperty("store").GetProperty("bytes").ValueKind);
            Assert.Equal(Base64, state.GetProperty("store_base64").GetString("bytes"));
        }
    }

    // Other tests leave binary values in the shared cluster.
    [Fact]
    public async Task The_state_has_no_store_base64_once_the_last_binary_value_is_deleted()
    {
        await using var own = await TestCluster.StartAsync(new() { Size = 1 });
        (await own.Client.PostAsync("/keys", new { key = "bytes", value_base64 = Base64 })).AssertOk();

        (await own.Client.DeleteKeyAsync("bytes")).AssertOk();

        Assert.False((await own.Client.GetJsonAsync("/state")).HasProperty("store_base64"));
    }

    [Fact]
    public async Task Valid_UTF8_sent_as_base64_is_returned_as_text()
    {
        (await WriteAsync("text", Convert.ToBase64String("Iaşi"u8))).AssertOk();

        var read = (await cluster.Client.GetKeyAsync("text")).AssertOk();
        Assert.Equal(("Iaşi", false), (read.GetString("value"), read.HasProperty("value_base64")));
    }

    [Theory]
    [InlineData("""{"key":"bad","value_base64":"?"}""", "value_base64")]
    [InlineData("""{"key":"bad","value_base64":"YQ"}""", "value_base64")]
    [InlineData("""{"key":"bad","value_base64":"\ud800"}""", "value_base64")]
    [InlineData("""{"key":"bad","value_base64":null}""", "value")]
    [InlineData("""{"key":"bad","value":"a","value_base64":"YQ=="}""", "value")]
    public async Task Invalid_base64_or_two_value_fields_are_422(string body, string field) =>
        (await cluster.Client.PostRawAsync("/keys", body)).AssertValidationProblem(field);

    [Fact]
    public async Task A_binary_value_over_1_MiB_is_413() =>
        (await WriteAsync("large", Convert.ToBase64String(new byte[(1 << 20) + 1])))
            .AssertProblem(HttpStatusCode.RequestEntityTooLarge);

    private Task<ApiResponse> WriteAsync(string key, string base64) =>
        cluster.Client.PostAsync("/keys", new { key, value_base64 = base64 });
}
