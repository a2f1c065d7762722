using System.Text.Json;
using KvStore.Node.Http;

namespace KvStore.Tests.Api;

/// <summary>Tests the serialization of long strings in a response.</summary>
public sealed class ApiJsonTests
{
    [Theory]
    [InlineData("", 1)]
    [InlineData("a", 4096)]
    [InlineData("a😀\"\n", 10_000)] // Some pair of surrogates spans two segments.
    public void A_string_survives_however_it_is_split(string part, int count)
    {
        var value = string.Concat(Enumerable.Repeat(part, count));

        using var json = JsonDocument.Parse(ApiJson.Serialize(CreateKeyInfo(value)));

        Assert.Equal(value, json.RootElement.GetProperty("value").GetString());
    }

    [Fact]
    public void Escaping_a_long_string_takes_a_few_times_the_size_of_the_result()
    {
        var info = CreateKeyInfo(new string('\u0001', 1 << 20));
        var before = GC.GetAllocatedBytesForCurrentThread();

        var json = ApiJson.Serialize(info);

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - before, json.Length, 6 * json.Length);
    }

    private static KeyInfo CreateKeyInfo(string value) =>
        new("key", KeyBase64: null, value, ValueBase64: null, Type: null, ExpiresAt: null, Version: 1, Term: 1, "1-1");
}
