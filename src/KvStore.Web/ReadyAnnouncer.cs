using KvStore.Client;

namespace KvStore.Web;

/// <summary>
/// Prints the <see cref="ReadyMessage"/> if the public addresses are configured, as under Compose, where no other
/// process knows them all. If the cluster is slow to start, it prints the login links first.
/// </summary>
internal sealed class ReadyAnnouncer(
    WebOptions options, Func<ClusterStatus> getCluster, TimeProvider time, TextWriter output) : BackgroundService
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan SlowStartTime = TimeSpan.FromSeconds(30);

    public Func<bool> IsSharded { get; init; } = static () => false;

    public Func<IEnumerable<string>> GetDownNodesOfOtherShards { get; init; } = static () => [];

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        if (options is not { PublicUrl: { } page, PrimaryUrl: { } http, PrimaryRedisUrl: { } redis })
        {
            return;
        }

        var pageLink = CreateLink(page, options.Token);
        var dashboardLink = options.AspireDashboard is { } url ? CreateLink(url, options.DashboardToken) : null;
        var startedAt = time.GetTimestamp();
        var hasReportedSlowStart = false;
        var leader = getCluster().Leader?.Status;
        while (leader is not { Problem: null, CommitIndex: > 0 })
        {
            if (!hasReportedSlowStart && time.GetElapsedTime(startedAt) >= SlowStartTime)
            {
                hasReportedSlowStart = true;
                output.WriteLine($"KvStore does not accept writes yet. The cluster page shows why: {pageLink}");
                if (dashboardLink is not null)
                {
                    output.WriteLine($"The dashboard has the nodes' logs: {dashboardLink}");
                }
            }

            await Task.Delay(PollInterval, time, stoppingToken);
            leader = getCluster().Leader?.Status;
        }

        // The first delay lets the nodes finish logging their election, so that the message stays in view.
        var readyAt = time.GetTimestamp();
        IReadOnlyList<string> downNodes;
        do
        {
            await Task.Delay(PollInterval, time, stoppingToken);
            downNodes = [.. getCluster().DownNodeIds, .. GetDownNodesOfOtherShards()];
        }
        while (downNodes.Count > 0 && time.GetElapsedTime(readyAt) < ReadyMessage.GracePeriod);

        output.WriteLine(new ReadyMessage(redis, http, pageLink, dashboardLink, leader.SimulatedLag)
        {
            DownNodes = downNodes,
            ReaderUrl = options.ReaderUrl,
            PasswordSource = options.HasPassword ? "the value of REDIS_PASSWORD" : null,
            IsSharded = IsSharded(),
        });
    }

    // If WEB_TOKEN is set, no token is printed.
    private string CreateLink(Uri site, string? token) =>
        (token is null || options.IsTokenConfigured ? site : new Uri(site, $"/login?t={token}")).AbsoluteUri;
}
