using KvStore.Client;

namespace KvStore.Tests.Configuration;

/// <summary>Tests the spellings that each kind of value has.</summary>
public sealed class ValueParserTests
{
    [Theory]
    [InlineData("yes", true)]
    [InlineData(" True", true)]
    [InlineData("ON", true)]
    [InlineData("0", false)]
    [InlineData("off", false)]
    [InlineData("2", null)]
    [InlineData("", null)]
    public void A_switch(string text, bool? expected) => Assert.Equal(expected, ValueParser.ParseSwitch(text));

    [Theory]
    [InlineData("100", 100L)]
    [InlineData("100b", 100L)]
    [InlineData("64mb", 67_108_864L)]
    [InlineData("64 MiB", 67_108_864L)]
    [InlineData("64M", 64_000_000L)]
    [InlineData("1Gi", 1_073_741_824L)]
    [InlineData("1.5gb", 1_610_612_736L)]
    [InlineData("1.073741824e+09", 1_073_741_824L)]
    [InlineData("1,5gb", null)]
    [InlineData("-1", null)]
    [InlineData("gb", null)]
    [InlineData("75%", null)]
    [InlineData("99999999999tb", null)]
    [InlineData("1e+99", null)]
    public void A_size(string text, long? bytes) => Assert.Equal(bytes, ValueParser.ParseSize(text));

    [Theory]
    [InlineData("90", 90_000d)]
    [InlineData("0.25", 250d)]
    [InlineData("500ms", 500d)]
    [InlineData("1h30m", 5_400_000d)]
    [InlineData("1 Hour 30 min", 5_400_000d)]
    [InlineData("01:30:00", 5_400_000d)]
    [InlineData("2d", 172_800_000d)]
    [InlineData("1:30", null)]
    [InlineData("1h30", null)]
    [InlineData("3 months", null)]
    [InlineData("-5s", null)]
    [InlineData("9999999999w", null)]
    [InlineData("", null)]
    public void A_duration(string text, double? ms) =>
        Assert.Equal(ms, ValueParser.ParseDuration(text, TimeSpan.FromSeconds(1))?.TotalMilliseconds);

    [Theory]
    [InlineData("ttl", "ttl_seconds")]
    [InlineData("valeu", "value")]
    [InlineData("valueBase64", "value_base64")]
    [InlineData("color", null)]
    public void The_nearest_name(string name, string? expected) =>
        Assert.Equal(expected, Spelling.FindNearest(name, ["key", "value", "value_base64", "ttl_seconds"]));
}
