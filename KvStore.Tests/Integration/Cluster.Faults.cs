using System.Net.Http.Json;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Integration;

/// <content>What crash rounds do to the cluster beside stopping nodes: clocks that jump, and links cut here and
/// there.</content>
public sealed partial class Cluster
{
    private static readonly int[] JumpsSeconds = [-7200, -60, -3, 3, 60, 7200];

    private readonly Dictionary<string, FakeWallClock> _clocks = [];

    /// <summary>
    /// Restarts every node with a wall clock of its own, if it has none and this machine has the library.
    /// </summary>
    internal async Task EnableFakeClocksAsync()
    {
        FakeWallClock.CleanUp();
        if (_clocks.Count > 0 || FakeWallClock.LibraryPath is null)
        {
            return;
        }

        var resources = App.Services.GetRequiredService<DistributedApplicationModel>().Resources;
        foreach (var node in resources.Where(resource => Nodes.Contains(resource.Name)))
        {
            var clock = _clocks[node.Name] = new FakeWallClock($"{GetDataDirectory(node.Name)}.clock");
            clock.Set(TimeSpan.Zero); // Else its process would start without it.
            node.Annotations.Add(new EnvironmentCallbackAnnotation(variables =>
            {
                foreach (var (name, value) in clock.Variables)
                {
                    variables[name] = value;
                }
            }));
        }

        await StopAsync([.. Nodes]);
        await StartAsync([.. Nodes]);
        await RestorePreferredLeaderAsync();
        foreach (var info in await Task.WhenAll(Nodes.Select(GetInfoAsync)))
        {
            Assert.Contains(
                "libfaketime", await File.ReadAllTextAsync($"/proc/{info.Pid}/maps"), StringComparison.Ordinal);
        }
    }

    /// <summary>Lets the clocks of some nodes jump, by seconds to hours.</summary>
    internal void JumpClocks(IEnumerable<string> nodes, Random random)
    {
        foreach (var node in nodes.Where(_clocks.ContainsKey))
        {
            _clocks[node].Set(TimeSpan.FromSeconds(JumpsSeconds[random.Next(JumpsSeconds.Length)]));
        }
    }

    /// <summary>Cuts about a third of the links, so that some nodes hear others and not each other.</summary>
    /// <returns>Which are cut.</returns>
    internal IReadOnlyCollection<string> BreakRandomLinks(Random random)
    {
        var cut = _links.Where(_ => random.Next(3) == 0).ToList();
        cut.ForEach(link => link.Value.Break((LinkFault)random.Next(4)));
        return [.. cut.Select(link => $"{link.Key.From}-{link.Key.To}")];
    }

    /// <summary>Writes a value that ends.</summary>
    internal async Task<WriteResponse> WriteAsync(
        string key, string value, double lifeSeconds, string node, CancellationToken cancellationToken)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, GetHttpAddress(node, "/keys"))
        {
            Content = JsonContent.Create(new { key, value, ttl_seconds = lifeSeconds }),
        };
        return await SendWriteAsync(request, cancellationToken);
    }

    private void ResetClocks()
    {
        foreach (var clock in _clocks.Values)
        {
            clock.Set(TimeSpan.Zero);
        }
    }
}
