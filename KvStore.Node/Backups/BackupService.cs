using System.Diagnostics.Metrics;
using KvStore.Node.Configuration;
using KvStore.Node.Replication;

namespace KvStore.Node.Backups;

/// <summary>Hosts a <see cref="BackupAgent"/> if <c>BACKUP_URL</c> is set, and publishes its metrics.</summary>
internal sealed class BackupService : BackgroundService
{
    private readonly BackupOptions? _options;

    public BackupService(
        NodeOptions options, Replica replica, IMeterFactory meters, TimeProvider time, ILogger<BackupAgent> logger)
    {
        _options = options.Backup;
        if (_options is null)
        {
            return;
        }

        Agent = new BackupAgent(_options, replica, time, Random.Shared, logger);
        var meter = meters.Create("KvStore.Node");
        meter.CreateObservableGauge(
            "kvstore.backup.snapshot.age",
            () => Measure(Agent.SnapshotAge),
            unit: "s",
            description: "Age of the last snapshot in the backups. Only the leader reports it.");
        meter.CreateObservableGauge(
            "kvstore.backup.archive.age",
            () => Measure(Agent.ArchiveLag),
            unit: "s",
            description: "Age of the oldest committed write that is not archived. Only the leader reports it.");
        meter.CreateObservableCounter(
            "kvstore.backup.failures",
            () => Agent.FailureCount,
            unit: "{failure}",
            description: "Failed attempts to write or prune backups, and damaged objects that were found.");
    }

    /// <summary>The agent; null if backups are not configured.</summary>
    public BackupAgent? Agent { get; }

    public override void Dispose()
    {
        base.Dispose();
        _options?.Target.Dispose();
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        try
        {
            await (Agent?.RunAsync(stoppingToken) ?? Task.CompletedTask);
        }
        catch (OperationCanceledException) when (stoppingToken.IsCancellationRequested)
        {
            // After a failed start, the host would log this as an error.
        }
    }

    private static IEnumerable<Measurement<double>> Measure(TimeSpan? age) =>
        age is { } value ? [new Measurement<double>(value.TotalSeconds)] : [];
}
