using System.Text.RegularExpressions;
using KvStore.Client;
using KvStore.Node;
using KvStore.Proxy;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Harness;

/// <summary>A real proxy that runs inside the test process; see <see cref="TestCluster.StartProxyAsync"/>.</summary>
public sealed class TestProxy : InProcessHost
{
    private TestProxy(WebApplication app)
        : base("primary", app)
    {
    }

    /// <summary>The port of the reader endpoint.</summary>
    public int ReaderPort => Services.GetRequiredService<ProxyOptions>().ReaderPort!.Value;

    internal LeaderTracker Tracker => Services.GetRequiredService<LeaderTracker>();

    /// <summary>Starts a proxy with environment variables, which must include <c>NODES</c> or <c>JOIN</c>.</summary>
    public static async Task<TestProxy> StartAsync(IEnumerable<KeyValuePair<string, string>> variables)
    {
        var defaults = new Dictionary<string, string>
        {
            ["urls"] = $"http://127.0.0.1:{FreePort.Next()}",
            ["REDIS_PORT"] = $"{FreePort.Next()}",
            ["READER_PORT"] = $"{FreePort.Next()}",
            ["LEADER_TIMEOUT_MS"] = "60000", // An election on a busy machine can take long.
        };
        var app = await StartApplicationAsync(
            Servers.Proxy, args => ProxyApplication.Build(args, ProxyCommands.Classifier), defaults.Concat(variables));
        return new TestProxy(app);
    }

    /// <summary>Waits until <c>/metrics</c> has a value for a series, which is given as a regular expression.</summary>
    public Task WaitForMetricAsync(string series, int value) => Eventually.IsTrueAsync(
        $"{series} to be {value}",
        async () => Regex.IsMatch(
            await Client.GetStringAsync("/metrics"), $@"(?m)^kvstore_proxy_{series}\S* {value}\b"));
}
