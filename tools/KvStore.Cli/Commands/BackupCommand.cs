using System.CommandLine;
using KvStore.Backup;
using KvStore.Cli.Infrastructure;
using KvStore.Cli.Restore;
using KvStore.Client;

namespace KvStore.Cli.Commands;

/// <summary>A command that reads the backups directly, and so works while the cluster is down.</summary>
internal abstract class BackupCommand : ClusterCommand
{
    private readonly Option<string> _url = new("--url")
    {
        Description = $"Where the backups are: {BackupTarget.UrlForms}. Default: BACKUP_URL, or else the cluster's.",
        HelpName = "url",
        CustomParser = ValueOption.ParsePath,
    };

    private readonly Option<string> _clusterId = new("--cluster")
    {
        Description = "Use only the backups of this cluster. Each restore starts a new cluster, with a new ID.",
        HelpName = "id",
    };

    protected BackupCommand(string name, string description, CliContext context)
        : base(name, description, context)
    {
        AddOptions(_url, _clusterId);
    }

    protected string? ClusterId => Parsed.GetValue(_clusterId);

    /// <summary>The options that say which backups to read.</summary>
    protected Option[] LocationOptions => [_url, _clusterId];

    protected static Option<string> CreateTemporaryDirectoryOption() => new("--temp-dir")
    {
        Description = "Where to unpack the backup, which takes as much space as a node's data. "
            + "Default: next to DATA_DIR if that is set, or else the system's temporary directory.",
        HelpName = "dir",
        CustomParser = ValueOption.ParsePath,
    };

    protected static string FormatKeys(long count) => count == 1 ? "1 key" : $"{count:N0} keys";

    protected static object ToJson(BackupRange range) => new
    {
        range.FirstIndex,
        range.LastIndex,
        FirstTime = BackupRange.Format(range.FirstTimeMs),
        LastTime = BackupRange.Format(range.LastTimeMs),
    };

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var url = Parsed.GetValue(_url)
            ?? (Context.HasBackupUrl ? null : await AskClusterForUrlAsync(cancellationToken));
        using var target = Context.CreateBackupTarget(url);
        return await ExecuteAsync(target, cancellationToken);
    }

    protected abstract Task<ExitCode> ExecuteAsync(IBackupTarget target, CancellationToken cancellationToken);

    /// <summary>Returns the given options that locate the backups and the cluster, quoted for a shell.</summary>
    protected IEnumerable<string> FormatLocationOptions() =>
        from option in ConnectionOptions.Prepend(_url)
        from token in Parsed.GetResult(option)?.Tokens ?? []
        let isPlain = token.Value.All(letter => char.IsAsciiLetterOrDigit(letter) || ":/.,_-".Contains(letter))
        select isPlain ? $"{option.Name} {token.Value}" : $"{option.Name} '{token.Value.Replace("'", @"'\''")}'";

    /// <summary>Lists the backups of the chosen cluster, or of all clusters. The most recent one is last.</summary>
    /// <exception cref="BackupException">There are none.</exception>
    protected async Task<IReadOnlyList<BackupHistory>> LoadHistoriesAsync(
        IBackupTarget target, CancellationToken cancellationToken)
    {
        var catalog = await BackupCatalog.LoadAsync(target, cancellationToken);
        WarnOfShards(catalog);
        return catalog.GetHistories(ClusterId);
    }

    /// <inheritdoc cref="ArchiveEndResolver.ResolveAsync"/>
    protected Task<RestorePoint> ResolveAsync(
        IBackupTarget target, RestorePoint point, CancellationToken cancellationToken) =>
        ArchiveEndResolver.ResolveAsync(target, point, () => CreateClient(credentials: null), cancellationToken);

    /// <summary>Warns if the backups of shards lie unused beside those of a cluster.</summary>
    protected void WarnOfShards(BackupCatalog catalog)
    {
        if (catalog is { Histories.Count: > 0, Shards.Count: > 0 })
        {
            Context.WriteWarnings(
                $"The backups in the folders {string.Join(", ", catalog.Shards)} are left out. To use one of them, "
                + "add its name to --url.");
        }
    }

    /// <summary>Prints what can and cannot be restored, in the order of the log.</summary>
    protected void WriteRanges(BackupHistory history)
    {
        var lines = history.Ranges.Select(range => (range.FirstIndex, Text: $"Can be restored: {range}"))
            .Concat(history.Gaps.Select(gap => (gap.FirstIndex, Text: $"Gap:             {gap}")))
            .OrderBy(line => line.FirstIndex)
            .Select(line => line.Text);
        foreach (var line in lines.DefaultIfEmpty("Nothing can be restored: there is no complete snapshot."))
        {
            Context.Output.WriteLine(line);
        }
    }

    /// <summary>Warns when the command has had to choose between clusters.</summary>
    protected void WarnOfOtherClusters(IReadOnlyList<BackupHistory> histories)
    {
        if (histories.Count > 1)
        {
            Context.WriteWarnings(
                $"There are backups of {histories.Count} clusters. Using the most recent one, "
                + $"{histories[^1].ClusterId}. 'kvstore backup list' shows the others, and --cluster chooses one.");
        }
    }

    private async Task<string> AskClusterForUrlAsync(CancellationToken cancellationToken)
    {
        try
        {
            var cluster = CreateClient();
            var node = NodeResponse.FindBestInformed(await cluster.PollSeedsAsync(cancellationToken))!;
            var locations = await cluster.Nodes.GetLocationsAsync(node.Address, cancellationToken);

            // The backups of one shard must not pass for those of the whole cluster.
            return locations.BackupUrl?.TrimEnd('/')[..^(locations.Shard?.Length + 1 ?? 0)]
                ?? throw new CliException(
                    "The cluster makes no backups. To turn them on, set BACKUP_URL on every node, or start the AppHost "
                    + "with --Parameters:backup-url=backups. To read earlier backups, pass --url.");
        }
        catch (NodeException e)
        {
            throw new SettingsException(
                [$"Pass --url or set BACKUP_URL, because the cluster did not say where its backups are. {e.Message}"]);
        }
    }
}
