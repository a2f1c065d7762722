using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore backup restore</c>: creates a data directory with the data of a point in time.</summary>
internal sealed class BackupRestoreCommand : PointInTimeCommand
{
    private readonly Option<string> _dataDirectory = RestoreDirectory.CreateOption();

    public BackupRestoreCommand(CliContext context)
        : base("restore", "Create a data directory for a new cluster from a point in time.", context)
    {
        Epilog = """
            Without --time or --index, the command restores the latest archived write. To
            find the point before a mistake, run 'kvstore backup log'.

            The command changes neither the backups nor a running cluster. Afterwards, stop
            all nodes, and start the first node in NODES on the new directory and every
            other node on an empty one. They form a new cluster. To bring keys back without
            stopping the cluster, run 'kvstore backup restore-keys' instead.

            With the BACKUP_URL of a cluster that has shards, it creates one directory for
            each shard below --data. --cluster then takes IDs separated by commas.

            Examples:
              kvstore backup restore --time 2026-03-01T09:30:00Z --data data/leader
              kvstore backup restore --index 48210 --data data/leader
              kvstore backup restore --url s3://bucket/shop --data data/leader
            """;
        ExitCodes[ExitCode.Success] = "The data directory was created.";
        ExitCodes[ExitCode.Failure] = "Nothing was restored.";
        AddOptions(_dataDirectory);
    }

    protected override async Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken)
    {
        var (stores, hasShards) = await RestoreAllAsync(
            target, Parsed.GetRequiredValue(_dataDirectory), cancellationToken);
        if (hasShards)
        {
            var nextStep = RestoreDirectory.NextStep.Replace("this", "its shard's");
            WriteResult(
                new { Shards = stores.Select(shard => shard.Json) },
                [.. stores.Select(shard => shard.Text), nextStep, RestoreDirectory.DescribeFencing("all shards")]);
            return ExitCode.Success;
        }

        if (stores[0].Slots is { } slots)
        {
            Context.WriteWarnings(
                $"{RestoreDirectory.DescribeSingleShard(slots.Self)} To restore all, leave its name out of --url.");
        }

        WriteResult(stores[0].Json, stores[0].Text, RestoreDirectory.NextStep);
        return ExitCode.Success;
    }
}
