using System.CommandLine;
using KvStore.Cli.Infrastructure;
using KvStore.Client;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Cli.Commands;

/// <summary><c>kvstore bigkeys</c>: finds the largest keys of all databases and shards.</summary>
internal sealed class BigKeysCommand : ClusterCommand
{
    private const int DefaultCount = 10;

    private readonly Option<int?> _count =
        NumberOption.CreateCount("--count", $"How many keys to list. Default: {DefaultCount}.", SizePage.MaxLargest);

    private readonly Option<int?> _database = NumberOption.CreateDatabase("--db", "Only this database. Default: all.");

    public BigKeysCommand(CliContext context)
        : base("bigkeys", "List the largest keys, and what each type takes in each database.", context)
    {
        AddOptions(_count, _database);
        Epilog = """
            Examples:
              kvstore bigkeys
              kvstore bigkeys --db 1 --count 50
            """;
        ExitCodes[ExitCode.Success] = "The keys are listed. A shard that does not answer gets a warning.";
        ExitCodes[ExitCode.Failure] = "The cluster has no leader, or the secret is wrong.";
    }

    protected override async Task<ExitCode> ExecuteAsync(CancellationToken cancellationToken)
    {
        var client = CreateClient();
        var count = Parsed.GetValue(_count) ?? DefaultCount;
        var databases = Parsed.GetValue(_database) is { } only
            ? [only]
            : Enumerable.Range(0, DatabaseCatalog.DatabaseCount);
        List<BigKey> largest = [];
        SortedDictionary<(int Database, string Type), Total> totals = [];
        foreach (var (_, status) in await PollShardsAsync(client, cancellationToken))
        {
            var leader = status.GetReachableLeader().Address;
            foreach (var database in databases)
            {
                var data = new DataClient(client.Nodes, database);
                byte[]? start = null;
                do
                {
                    var page = await data.MeasureAsync(leader, start, count, cancellationToken);
                    Add(database, page);
                    start = page.NextBase64;
                }
                while (start is not null);
            }
        }

        WriteResult(new Report(largest, [.. totals.Values]), WriteText);
        return ExitCode.Success;

        void Add(int database, SizePage page)
        {
            var found = page.Largest.Select(key =>
                new BigKey(database, key.KeyBase64, key.Type, key.Length, key.SizeBytes));
            largest = [.. largest.Concat(found).OrderByDescending(key => key.SizeBytes).Take(count)];
            foreach (var (type, keys, sizeBytes) in page.Types)
            {
                var earlier = totals.GetValueOrDefault((database, type)) ?? new(database, type, Keys: 0, SizeBytes: 0);
                totals[(database, type)] = new(database, type, earlier.Keys + keys, earlier.SizeBytes + sizeBytes);
            }
        }
    }

    private static void WriteText(TextWriter output, Report report)
    {
        if (report.Largest.Count == 0)
        {
            output.WriteLine("There are no keys.");
            return;
        }

        var keys = report.Largest.Select(key => new[]
        {
            $"{key.Database}", key.Type, ByteSize.Format(key.SizeBytes),
            KeyTypes.IsText(key.Type) ? "-" : $"{key.Length:N0}", PrintableText.QuoteKey(key.KeyBase64),
        });
        TextTable.Write(output, [["DATABASE", "TYPE", "SIZE", "ELEMENTS", "KEY"], .. keys]);
        output.WriteLine();
        var totals = report.Totals.Select(total => new[]
        {
            $"{total.Database}", total.Type, ByteSize.Format(total.SizeBytes), $"{total.Keys:N0}",
        });
        TextTable.Write(output, [["DATABASE", "TYPE", "SIZE", "KEYS"], .. totals]);
    }

    private sealed record Report(List<BigKey> Largest, List<Total> Totals);

    private sealed record BigKey(int Database, byte[] KeyBase64, string Type, long Length, long SizeBytes)
    {
        /// <summary>The key, with escapes for what is not text.</summary>
        public string Key => PrintableText.Escape(KeyBase64);
    }

    private sealed record Total(int Database, string Type, long Keys, long SizeBytes);
}
