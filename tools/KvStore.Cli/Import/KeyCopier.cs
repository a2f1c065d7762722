using KvStore.Cli.Infrastructure;
using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>
/// What an import and an export do to their target: write keys, verify them, and keep the list of what it lacks. The
/// methods block, and take the source's database numbers.
/// </summary>
/// <param name="context">Receives progress messages on standard error.</param>
/// <param name="cancellationToken">Aborts the work between two batches.</param>
internal sealed class KeyCopier(
    ImportTarget target, DatabaseMap databases, CliContext context, CancellationToken cancellationToken) : IDisposable
{
    private readonly KeyBatches _batches = new(target, source => databases.ToTarget(source)!.Value, cancellationToken);
    private readonly List<ReportItem> _missing = [];
    private readonly List<ReportItem> _skipped = [];
    private readonly List<string> _indexCommands = [];
    private long _copiedCount;
    private long _verifiedCount;
    private long _rejectedCount;

    /// <summary>Returns those of a database's keys that the source does not have.</summary>
    public delegate IEnumerable<ReadOnlyMemory<byte>> AbsenceTest(int database, ReadOnlyMemory<byte>[] names);

    /// <summary>How many writes and deletions the target has refused so far.</summary>
    public long RejectedCount => Interlocked.Read(ref _rejectedCount);

    public bool IsCopied(int database) => databases.ToTarget(database) is not null;

    /// <summary>Writes keys as part of the initial copy, with progress.</summary>
    public void Copy(IEnumerable<RdbKey> keys, Func<long> getTotal)
    {
        using var progress = new ProgressReporter(context, count => $"{count:N0} keys copied", getTotal);
        Write(keys, progress);
        _copiedCount += progress.Count;
    }

    /// <summary>Writes keys. The first rejection is a warning; <see cref="Verify"/> reports those that last.</summary>
    public void Write(IEnumerable<RdbKey> keys, ProgressReporter? progress = null) => _batches.ForEach(
        keys.Where(key => IsCopied(key.Database) && key.Problem is null),
        (connection, batch) => NoteRejections(batch, KeyWriter.Write(connection, batch)),
        progress);

    /// <summary>Deletes keys, of which only the names and databases count.</summary>
    /// <returns>The keys that the target has refused to delete.</returns>
    public List<ReportItem> Delete(IEnumerable<RdbKey> keys)
    {
        var rejected = new ConcurrentQueue<ReportItem>();
        _batches.ForEach(keys.Where(key => IsCopied(key.Database)), (connection, batch) =>
        {
            var errors = connection.Send(batch.ConvertAll(key => RespClient.Command("DEL", key.Name)))
                .Select(reply => reply.Kind == ReplyKind.Error ? $"its deletion: {reply.ToText()}" : null);
            NoteRejections(batch, errors).ForEach(rejected.Enqueue);
        });
        return ReportItem.Sort(rejected);
    }

    /// <summary>Compares keys with the target, and rewrites those that differ.</summary>
    public void Verify(IEnumerable<RdbKey> keys, KeyVerifier.Reread reread, Func<long> getTotal)
    {
        target.LossMarks ??= ReadLossMarks();
        using var progress = new ProgressReporter(context, count => $"{count:N0} keys verified", getTotal);
        var verifier = new KeyVerifier(reread);
        _batches.ForEach(SkipEmpty(keys.Where(key => IsCopied(key.Database))), verifier.Verify, progress);
        _missing.AddRange(verifier.Missing);
        _verifiedCount += progress.Count;
    }

    /// <summary>Returns a key that differs in the target, or null. One without a value must not exist there.</summary>
    public RdbKey? FindDifferent(IEnumerable<RdbKey> keys)
    {
        RdbKey? found = null;
        _batches.ForEach(keys.Where(key => IsCopied(key.Database)), (connection, batch) =>
        {
            var deleted = batch.FindAll(key => key.Value is null);
            var replies = connection.Send(deleted.ConvertAll(key => RespClient.Command("EXISTS", key.Name)));
            var different = KeyComparison.FindDifferent(connection, batch.FindAll(key => key.Value is not null))
                .Concat(deleted.Where((_, i) => replies[i] is not { Kind: ReplyKind.Integer, Number: 0 }));
            Interlocked.CompareExchange(ref found, different.FirstOrDefault(), comparand: null);
        });
        return found;
    }

    /// <summary>Lazily finds the keys that only the target has, as keys without a value.</summary>
    /// <param name="isSearched">Receives a database, and its number of keys in a shard of the target.</param>
    public IEnumerable<RdbKey> FindExtraKeys(Func<int, long, bool> isSearched, AbsenceTest findAbsent)
    {
        foreach (var shard in target.Shards)
        {
            using var connection = new TargetConnection(shard, cancellationToken);
            var keyspace = connection.SendOrThrow("INFO keyspace");
            foreach (var (database, keyCount) in KeyReader.ParseDatabaseSizes(keyspace))
            {
                if (databases.ToSource(database) is not { } source || !isSearched(source, keyCount))
                {
                    continue;
                }

                connection.Database = database;
                foreach (var page in KeyReader.ScanNames(connection))
                {
                    foreach (var name in findAbsent(source, Array.FindAll(page, IsData)))
                    {
                        yield return RdbKey.FromName(source, name);
                    }
                }
            }
        }

        static bool IsData(ReadOnlyMemory<byte> name) => !ExactlyOnceWriter.IsMarker(name);
    }

    /// <summary>Loads function libraries into every shard of the target, in place of those with their names.</summary>
    /// <returns>The names of the libraries that were loaded, and the target's errors for the others.</returns>
    public (List<string> Names, List<string> Errors) LoadFunctionLibraries(IEnumerable<ReadOnlyMemory<byte>> sources)
    {
        var replies = SendToAll([.. sources.Select(source => RespClient.Command("FUNCTION LOAD REPLACE", source))])
            .ToLookup(reply => reply.Kind == ReplyKind.Error, reply => reply.ToText());
        return ([.. replies[false].Distinct()], [.. replies[true].Select(error => $"a function library: {error}")]);
    }

    /// <summary>Returns the names of the target's function libraries.</summary>
    public List<string> ListFunctionLibraries()
    {
        var replies = SendToAll([RespClient.Command("FUNCTION LIST")]);
        var errors = replies.Where(reply => reply.Kind == ReplyKind.Error).Select(reply => reply.ToText());
        if (errors.Any(error => error.StartsWith("NOPERM", StringComparison.Ordinal)))
        {
            ReportSkipped(new ReportItem(Database: null, "the target's function libraries, which it does not list"));
        }

        var libraries = replies.SelectMany(reply => reply.Items ?? []);
        return [.. libraries.Select(library => library.Items![1].ToText()).Distinct()];
    }

    /// <summary>Deletes libraries from the shards of the target that have them, and returns their refusals.</summary>
    public List<string> DeleteFunctionLibraries(IEnumerable<string> names) =>
    [
        .. from reply in SendToAll([.. names.Select(name => RespClient.Command($"FUNCTION DELETE {name}"))])
           where reply.Kind == ReplyKind.Error && reply.ToText() != "ERR Library not found"
           select $"the deletion of a function library: {reply.ToText()}",
    ];

    /// <summary>Describes the databases that have keys and are not copied.</summary>
    public IEnumerable<ReportItem> DescribeOmittedDatabases(SortedDictionary<int, long> sizes) =>
        sizes.Where(size => !IsCopied(size.Key)).Select(size => databases.DescribeOmitted(size.Key, size.Value));

    public void ReportOmittedDatabases(SortedDictionary<int, long> sizes) =>
        (databases.IsSourceChosen ? _skipped : _missing).AddRange(DescribeOmittedDatabases(sizes));

    /// <summary>Adds something other than a key to what the target lacks.</summary>
    public void ReportMissing(params IEnumerable<string> reasons) =>
        _missing.AddRange(reasons.Select(reason => new ReportItem(Database: null, reason)));

    /// <summary>Adds to what the target lacks.</summary>
    public void ReportMissing(IEnumerable<ReportItem> items) => _missing.AddRange(items);

    /// <summary>Adds to what was left out on purpose, or cannot be verified.</summary>
    public void ReportSkipped(params IEnumerable<ReportItem> items) => _skipped.AddRange(items);

    /// <summary>Lists the search indexes of the copied databases as skipped, with their commands if known.</summary>
    public void ReportIndexes(IEnumerable<IndexDefinition> indexes)
    {
        var byPresence = indexes.Where(index => IsCopied(index.Database)).ToLookup(IsInTarget);
        _indexCommands.AddRange(SearchIndexes.FormatCommands(byPresence[false], ToTarget));
        Report(byPresence[false], "create it on the target with FT.CREATE");
        Report(byPresence[true], "the target has one of that name, so compare the two with FT.INFO");

        int ToTarget(int source) => databases.ToTarget(source)!.Value;

        bool IsInTarget(IndexDefinition index)
        {
            using var connection = new TargetConnection(target.Shards[0], cancellationToken);
            connection.Database = ToTarget(index.Database);
            return connection.Send(RespClient.Command("FT.INFO", index.Name))[0].Kind != ReplyKind.Error;
        }

        void Report(IEnumerable<IndexDefinition> skipped, string advice) => ReportSkipped(skipped.Select(index =>
            new ReportItem(
                index.Database, $"the search index '{Encoding.UTF8.GetString(index.Name.Span)}'; {advice}")));
    }

    /// <summary>Ends the verification.</summary>
    /// <param name="extraKeys">The result of <see cref="FindExtraKeys"/>.</param>
    public CopyReport CreateReport(IEnumerable<RdbKey> extraKeys)
    {
        if (target.LossMarks?.Exists(mark => mark.StartsWith("evicted_keys", StringComparison.Ordinal)) == false)
        {
            ReportSkipped(new ReportItem(Database: null, "the check for evictions, which INFO does not count"));
        }

        // Repairing one key could have evicted another, which was already verified.
        if (target.LossMarks?.SequenceEqual(ReadLossMarks()) == false)
        {
            ReportMissing(
                "any key that it lost during the verification, in which it evicted keys, restarted or failed over; "
                + "give it enough memory, and run the command again");
        }

        var extra = extraKeys.Select(
            key => ReportItem.ForKey(databases.ToTarget(key.Database)!.Value, key.Name, "not in the source"));
        return new CopyReport(_copiedCount, _verifiedCount, _missing, _skipped, [.. extra])
        {
            IndexCommands = _indexCommands,
        };
    }

    public void Dispose() => _batches.Dispose();

    // Returns what changes when a shard of the target may have lost keys. A failover of KvStore loses none,
    // and shows only if the nodes have counted different numbers of evictions since they started.
    private List<string> ReadLossMarks() =>
    [
        .. SendToAll([RespClient.Command("INFO stats"), RespClient.Command("INFO replication")])
            .SelectMany(reply => reply.ToText().Split("\r\n"))
            .Where(line => line.Split(':')[0] is "evicted_keys" or "master_replid"),
    ];

    private List<ReportItem> NoteRejections(List<RdbKey> keys, IEnumerable<string?> errors)
    {
        var rejected = keys.Zip(errors)
            .Where(pair => pair.Second is not null)
            .Select(pair => ReportItem.ForKey(pair.First, pair.Second!))
            .ToList();
        if (rejected is [var first, ..] && Interlocked.Add(ref _rejectedCount, rejected.Count) == rejected.Count)
        {
            context.WriteWarnings($"The target has rejected {first}");
        }

        return rejected;
    }

    private List<Reply> SendToAll(List<ReadOnlyMemory<byte>[]> commands)
    {
        var replies = new List<Reply>();
        foreach (var shard in commands is [] ? [] : target.Shards)
        {
            using var connection = new TargetConnection(shard, cancellationToken);
            replies.AddRange(connection.Send(commands));
        }

        return replies;
    }

    private IEnumerable<RdbKey> SkipEmpty(IEnumerable<RdbKey> keys)
    {
        foreach (var key in keys)
        {
            if (key.IsEmpty)
            {
                _skipped.Add(ReportItem.ForKey(key, key.Problem!));
            }
            else
            {
                yield return key;
            }
        }
    }
}
