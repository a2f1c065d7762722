using KvStore.Node.Configuration;
using KvStore.Node.Replication;

namespace KvStore.Node.Backups;

/// <summary>Hosts a <see cref="BackupAgent"/> if <c>BACKUP_URL</c> is set.</summary>
internal sealed class BackupService(
    NodeOptions options, Replica replica, TimeProvider time, ILogger<BackupAgent> logger) : BackgroundService
{
    /// <summary>The agent; null if backups are not configured.</summary>
    public BackupAgent? Agent { get; } =
        options.Backup is { } backup ? new BackupAgent(backup, replica, time, Random.Shared, logger) : null;

    public override void Dispose()
    {
        base.Dispose();
        options.Backup?.Target.Dispose();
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
}
