using KvStore.Cli.Infrastructure;
using KvStore.Resp;
using KvStore.Resp.Rdb;

namespace KvStore.Cli.Import;

/// <summary>
/// Runs one import in up to three phases: copy all keys, forward the source's writes, and verify every key. The methods
/// block, and an import that fails can safely be run again.
/// </summary>
/// <param name="context">Receives progress messages on standard error.</param>
/// <param name="cancellationToken">Aborts the import between two batches.</param>
internal sealed class Importer(RedisEndpoint targetEndpoint, CliContext context, CancellationToken cancellationToken)
{
    private readonly ImportTarget _target = new(targetEndpoint);
    private readonly List<MissingData> _missing = [];

    /// <summary>Imports database 0 and the function libraries of an RDB file.</summary>
    /// <exception cref="IOException">The file is unreadable, or the target is unavailable.</exception>
    /// <exception cref="RdbException">The file is corrupt, or its format is too new.</exception>
    public ImportReport ImportFile(string path)
    {
        _target.CheckConnection();
        using var stream = File.OpenRead(path);
        var firstPass = new RdbFile(new RdbReader(stream), database: 0);
        var copied = Copy(firstPass.ReadKeys(), () => firstPass.EstimatedKeyCount);
        CopyFunctionLibraries(firstPass.Functions);

        stream.Position = 0;
        var secondPass = new RdbFile(new RdbReader(stream), database: 0);
        var verified = Verify(secondPass.ReadKeys(), static keys => keys, () => secondPass.EstimatedKeyCount);
        ReportOtherDatabases(secondPass.OtherDatabases);
        return new ImportReport(copied, verified, _missing, ExtraKeys: []);
    }

    /// <summary>Imports one database and the function libraries of a running server.</summary>
    /// <param name="stopStreaming">Stops waiting for more writes and starts verification when canceled.</param>
    /// <exception cref="IOException">The source or the target is unavailable, or denies access.</exception>
    /// <exception cref="RdbException">The source's RDB format is too new.</exception>
    public ImportReport ImportServer(RedisEndpoint source, CancellationToken stopStreaming)
    {
        _target.CheckConnection();

        // Everything except the keys is read first, so that a missing permission is reported before the long copy.
        long keyCount;
        Dictionary<int, long> otherDatabases;
        using (var client = new RespClient(source))
        {
            CopyFunctionLibraries(KeyReader.ReadFunctionLibraries(client));
            keyCount = client.ExecuteOrThrow("DBSIZE").Number;
            otherDatabases = ReadDatabaseSizes(client);
            otherDatabases.Remove(source.Database);
        }

        using var replication = TryStartReplication(source);
        var copied = Copy(replication?.Snapshot.ReadKeys() ?? KeyReader.ReadAll(source), () => keyCount);
        if (replication is not null)
        {
            StreamWrites(replication, source, stopStreaming);
        }

        var verified = Verify(KeyReader.ReadAll(source), keys => Reread(source, replication, keys), () => keyCount);
        ReportOtherDatabases(otherDatabases);
        return new ImportReport(copied, verified, _missing, FindExtraKeys(source));
    }

    /// <summary>Returns the key count of each database, from lines such as <c>db0:keys=17,expires=0</c>.</summary>
    private static Dictionary<int, long> ReadDatabaseSizes(RespClient client)
    {
        var sizes = new Dictionary<int, long>();
        foreach (var line in client.ExecuteOrThrow("INFO", "keyspace").ToText().Split("\r\n"))
        {
            if (line.Split(["db", ":keys=", ","], StringSplitOptions.None) is ["", var database, var keys, _, ..])
            {
                var number = int.Parse(database, CultureInfo.InvariantCulture);
                sizes[number] = long.Parse(keys, CultureInfo.InvariantCulture);
            }
        }

        return sizes;
    }

    // Each step opens its own connection to the source, because managed services close idle connections.
    private static RdbKey?[] Reread(RedisEndpoint source, ReplicationClient? replication, IReadOnlyList<RdbKey> keys)
    {
        using var client = new RespClient(source);
        replication?.WaitForCatchUp(client);
        return KeyReader.Read(client, [.. keys.Select(key => key.Name)]);
    }

    private ReplicationClient? TryStartReplication(RedisEndpoint source)
    {
        try
        {
            return new ReplicationClient(source);
        }
        catch (ReplicationRefusedException e)
        {
            context.Error.WriteLine($"{e.Message} Copying keys with SCAN and DUMP; later writes are not streamed.");
            return null;
        }
    }

    /// <summary>
    /// Starts forwarding the source's writes, and returns when asked to stop or when forwarding fails. Forwarding
    /// continues in the background during verification.
    /// </summary>
    private void StreamWrites(ReplicationClient replication, RedisEndpoint source, CancellationToken stopStreaming)
    {
        replication.StartForwarding(_target, cancellationToken);
        using (var client = new RespClient(source))
        {
            replication.WaitForCatchUp(client);
        }

        if (!stopStreaming.IsCancellationRequested)
        {
            context.Error.WriteLine("The target has caught up. Streaming writes; press Ctrl+C to verify and finish.");
            Task.WaitAny([replication.Forwarding, Task.Delay(Timeout.Infinite, stopStreaming)], cancellationToken);
        }

        if (replication.Forwarding.Exception is { } failure)
        {
            context.Error.WriteLine($"Streaming has stopped. {failure.InnerException!.Message}");
        }
    }

    /// <returns>The number of keys sent.</returns>
    private long Copy(IEnumerable<RdbKey> keys, Func<long> getTotal)
    {
        using var progress = new ProgressReporter(context, "copied", getTotal);
        new KeyCopier(_target, progress.Add, cancellationToken).Copy(keys);
        return progress.KeyCount;
    }

    /// <returns>The number of keys compared.</returns>
    private long Verify(IEnumerable<RdbKey> keys, KeyCopier.Reread reread, Func<long> getTotal)
    {
        using var progress = new ProgressReporter(context, "verified", getTotal);
        _missing.AddRange(new KeyCopier(_target, progress.Add, cancellationToken).Verify(keys, reread));
        return progress.KeyCount;
    }

    private void CopyFunctionLibraries(IEnumerable<ReadOnlyMemory<byte>> libraries)
    {
        using var connection = new TargetConnection(_target, cancellationToken);
        foreach (var library in libraries)
        {
            var reply = connection.Send(1, client => client.Enqueue("FUNCTION LOAD REPLACE", library))[0];
            if (reply.Kind == ReplyKind.Error)
            {
                _missing.Add(new MissingData(Key: null, $"a function library: {reply.ToText()}"));
            }
        }
    }

    private void ReportOtherDatabases(IReadOnlyDictionary<int, long> keyCounts)
    {
        foreach (var (database, keyCount) in keyCounts)
        {
            var reason = $"database {database} (keys: {keyCount}): a cluster has only one database, "
                + "so import it into a separate cluster";
            _missing.Add(new MissingData(Key: null, reason));
        }
    }

    /// <summary>Finds keys that only the target has, such as those deleted from the source between two runs.</summary>
    private List<string> FindExtraKeys(RedisEndpoint sourceEndpoint)
    {
        using var source = new RespClient(sourceEndpoint);
        using var target = _target.ConnectToLeader();
        var extraKeys = new List<string>();
        if (target.ExecuteOrThrow("DBSIZE").Number <= source.ExecuteOrThrow("DBSIZE").Number)
        {
            return extraKeys;
        }

        foreach (var names in KeyReader.ScanNames(target))
        {
            Array.ForEach(names, name => source.Enqueue("EXISTS", name));
            source.Flush();
            foreach (var name in names)
            {
                if (source.ReadReply().Number == 0)
                {
                    extraKeys.Add(Encoding.UTF8.GetString(name.Span));
                }
            }
        }

        return extraKeys;
    }
}
