using KvStore.Client;
using KvStore.Web;
using Microsoft.Extensions.Configuration;

namespace KvStore.Tests.Web;

public sealed class WebOptionsTests
{
    private static readonly Dictionary<string, string?> MinimalSettings = new()
    {
        ["NODES"] = "leader=http://leader, follower1=http://follower1",
    };

    [Fact]
    public void Only_NODES_is_required_and_the_token_is_generated()
    {
        var options = Read(MinimalSettings);

        Assert.Equal(
            ["leader=http://leader/", "follower1=http://follower1/"],
            options.Seeds.Nodes.Select(node => $"{node.Id}={node.Address}"));
        Assert.False(options.IsTokenConfigured);
        Assert.Null(options.AspireDashboard);
        Assert.NotEqual(options.Token, Read(MinimalSettings).Token);
    }

    [Theory]
    [InlineData("NODES", "")]
    [InlineData("JOIN", "leader")]
    [InlineData("NODES", "leader=http://leader,http://follower1")]
    [InlineData("NODES", "a=http://leader,a=http://follower1")]
    [InlineData("ASPIRE_DASHBOARD_URL", "here")]
    public void An_invalid_setting_is_reported_with_its_value_and_the_valid_values(string name, string value)
    {
        var error = Assert.Throws<SettingsException>(() => Read(new(MinimalSettings) { [name] = value }));

        var failure = Assert.Single(error.Errors);
        Assert.StartsWith($"{name} is '{value}', but must be ", failure, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("short")]
    [InlineData("fifteen-letters")]
    public void A_short_token_is_refused_without_being_repeated(string token)
    {
        var error = Assert.Throws<SettingsException>(() => Read(new(MinimalSettings) { ["WEB_TOKEN"] = token }));

        var failure = Assert.Single(error.Errors);
        Assert.StartsWith("WEB_TOKEN is '***', but must be at least 16 characters", failure, StringComparison.Ordinal);
    }

    private static WebOptions Read(Dictionary<string, string?> settings) =>
        WebOptions.Read(new ConfigurationBuilder().AddInMemoryCollection(settings).Build());
}
