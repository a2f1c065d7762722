using System.Collections.Concurrent;
using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>Runs a <see cref="ClusterMonitor"/> for each further shard, as shards are added and removed.</summary>
/// <param name="own">The monitor of the nodes in the page's settings, which knows the list of the shards.</param>
internal sealed class ShardMonitors(ClusterMonitor own, NodeClient client, IConfiguration configuration)
    : BackgroundService
{
    private static readonly TimeSpan UpdateInterval = TimeSpan.FromMilliseconds(250);

    private readonly ConcurrentDictionary<(string Shard, Uri Primary), ClusterMonitor> _others = [];

    /// <summary>Returns the monitor of a shard, or null if there is none. Thread-safe.</summary>
    public ClusterMonitor? Find(string? shard) =>
        shard == own.Shards?.Self ? own : _others.FirstOrDefault(other => other.Key.Shard == shard).Value;

    /// <summary>Returns the nodes of the further shards that are down, such as shard2-leader. Thread-safe.</summary>
    public IEnumerable<string> GetDownNodes() =>
        _others.SelectMany(other => other.Value.Current.DownNodeIds, (other, id) => $"{other.Key.Shard}-{id}");

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        try
        {
            while (true)
            {
                var info = own.Shards;
                await UpdateAsync(info?.Shards.Where(shard => shard.Name != info.Self) ?? []);
                var delay = Task.Delay(UpdateInterval, stoppingToken);

                // A monitor ends by itself only if it has failed.
                await await Task.WhenAny([delay, .. _others.Values.Select(monitor => monitor.ExecuteTask!)]);
            }
        }
        finally
        {
            await UpdateAsync([]);
        }
    }

    private async Task UpdateAsync(IEnumerable<ShardSummary> shards)
    {
        var wanted = shards.Select(shard => (shard.Name, shard.PeerUrl)).ToList();
        foreach (var key in _others.Keys.Except(wanted))
        {
            using var monitor = _others[key];
            _others.TryRemove(key, out _);
            await monitor.StopAsync(CancellationToken.None);
        }

        foreach (var (shard, primary) in wanted.Except(_others.Keys))
        {
            var discovery = new ClusterDiscovery(new ClusterSeeds(Nodes: [], JoinUrls: [primary]));
            var monitor = new ClusterMonitor(discovery, client) { MapMember = member => Qualify(shard, member) };
            await monitor.StartAsync(CancellationToken.None);
            _others[(shard, primary)] = monitor;
        }
    }

    // A service discovery name holds only within its shard. Under Aspire, every shard has a member at http://leader,
    // and the page knows that of the second as http://shard2-leader.
    private MemberInfo Qualify(string shard, MemberInfo member)
    {
        return NodeAddress.ParseUrl(member.Url) is { } url && (IsService(url.Host) || IsService($"{shard}-{url.Host}"))
            ? member with { Url = $"{url.Scheme}://{shard}-{url.Authority}" }
            : member;

        bool IsService(string name) => configuration.GetSection($"services:{name}").Exists();
    }
}
