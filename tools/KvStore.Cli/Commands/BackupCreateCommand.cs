using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup create</c>: asks the leader for a snapshot ahead of its schedule.</summary>
internal sealed class BackupCreateCommand : ClusterCommand
{
    public BackupCreateCommand(CliContext context)
        : base("create", "Ask the leader to add a snapshot to the backups now.", context)
    {
        Epilog = """
            The leader writes to its own BACKUP_URL while writes continue. The command
            returns when the snapshot is stored and verified; Ctrl+C does not cancel the
            snapshot. Requires CLUSTER_SECRET or CLUSTER_SECRET_FILE if the cluster has a
            secret.

            Examples:
              kvstore backup create
              kvstore backup create --node https://db1:8000 --json
            """;
        ExitCodes[ExitCode.Success] = "The snapshot is complete.";
        ExitCodes[ExitCode.Failure] = "The snapshot failed, or backups are not configured.";
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var local = await client.GetStatusAsync(cancellationToken);
        var node = local.Nodes.Prepend(local.Leader).FirstOrDefault(node => node?.Status is not null)
            ?? local.GetReachableLeader();
        if (await FindShardsAsync(client, node, cancellationToken) is not { } shards)
        {
            var (json, text) = await BackUpAsync(client, local.GetReachableLeader(), cancellationToken);
            WriteResult(json, text);
            return ExitCode.Success;
        }

        var results = new List<(object Json, string Text)>();
        var exitCode = ExitCode.Success;
        foreach (var (name, shard) in shards)
        {
            try
            {
                var status = await shard.GetStatusAsync(cancellationToken);
                var (json, text) = await BackUpAsync(shard, status.GetReachableLeader(), cancellationToken);
                results.Add((new { Name = name, Snapshot = json }, $"{name}: {text}"));
            }
            catch (Exception e) when (e is NodeException or CliException)
            {
                results.Add((new { Name = name, Error = e.Message }, $"{name}: Failed. {e.Message}"));
                exitCode = ExitCode.Failure;
            }
        }

        WriteResult(new { Shards = results.Select(shard => shard.Json) }, [.. results.Select(shard => shard.Text)]);
        return exitCode;
    }

    private async Task<(object Json, string Text)> BackUpAsync(
        ClusterClient client, PolledNode leader, CancellationToken cancellationToken)
    {
        Context.Error.WriteLine($"Waiting for {leader.Id} to write a snapshot.");
        BackupInfo snapshot;
        try
        {
            snapshot = await client.Nodes.CreateBackupAsync(leader.Address, cancellationToken);
        }
        catch (NodeException e) when (e.StatusCode is null)
        {
            throw new CliException(
                $"{e.Message} Run 'kvstore backup list' to see whether the snapshot was completed.", e);
        }

        var time = BackupRange.Format(snapshot.Time);
        return (
            new { snapshot.ClusterId, Index = snapshot.Version, Time = time, snapshot.SizeBytes },
            $"Backed up cluster {snapshot.ClusterId} at index {snapshot.Version} "
            + $"({time}, {ByteSize.Format(snapshot.SizeBytes)}).");
    }
}
