using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>
/// Sends the commands of a replication stream to the target in batches, translated by a <see cref="DatabaseMap"/>. Not
/// thread-safe, except for <see cref="WriteCount"/>.
/// </summary>
/// <remarks>
/// <para>
/// Each database has a pipeline of its own, because the writes behind a pipelined <c>SELECT</c> that fails would land
/// in another database. Writes to different databases commute; a command that spans databases is sent on its own.
/// </para>
/// <para>
/// A command that brings data in from a database that is not copied cannot be replayed, because the target does not
/// have that data. It is skipped, and verification copies whatever the target lacks.
/// </para>
/// </remarks>
/// <param name="streamDatabase">The source's database at the start of the stream.</param>
internal sealed class WriteForwarder(
    ImportTarget target, DatabaseMap databases, int streamDatabase, CancellationToken cancellationToken) : IDisposable
{
    private const int MaxBatchCommands = 1_000;
    private const int MaxBatchBytes = 1 << 20;

    private readonly List<(IWriteTarget Shard, TargetConnection Connection)> _shards =
        [.. target.Shards.Select(shard => (shard, new TargetConnection(shard, cancellationToken)))];

    private readonly List<(int Database, ReadOnlyMemory<byte>[] Command)> _batch = [];
    private long _batchBytes;
    private int? _selected = databases.ToTarget(streamDatabase); // The target's database for the stream's current one.
    private long _writeCount;

    /// <summary>The source, if it is one master of a cluster. A flush then deletes only its own keys.</summary>
    public ClusterMaster? SourceMaster { get; init; }

    public bool IsBatchFull => _batch.Count >= MaxBatchCommands || _batchBytes > MaxBatchBytes;

    /// <summary>
    /// Grows with each command that changes the functions or brings data into a database that is copied, forwarded or
    /// not. Deletions do not count, because Redis sends the same commands for an expiry.
    /// </summary>
    public long WriteCount => Interlocked.Read(ref _writeCount);

    private ExactlyOnceWriter Writer => field ??= new ExactlyOnceWriter(_shards[0].Connection);

    /// <summary>Takes the next command of the stream. It is sent with the next batch at the latest.</summary>
    public void Add(ReadOnlyMemory<byte>[] command)
    {
        switch (Encoding.ASCII.GetString(command[0].Span).ToUpperInvariant())
        {
            case "PING" or "REPLCONF" or "MULTI" or "EXEC":
                break;
            case "SELECT":
                _selected = ToTarget(command[1]);
                break;
            case "FUNCTION": // Like a script, it belongs to no database.
                CountWrite();
                ExecuteOnAll(database: 0, command);
                break;
            case "SCRIPT":
                ExecuteOnAll(database: 0, command);
                break;
            case "MOVE":
                Move(command);
                break;
            case "COPY":
                Copy(command);
                break;
            case "SWAPDB":
                Swap(ToTarget(command[1]), ToTarget(command[2]));
                break;
            case "FLUSHALL":
                ClearAll();
                break;
            case "FLUSHDB" when _selected is { } database:
                Clear(database);
                break;
            case "DEL" or "UNLINK" or "HDEL" or "PUBLISH" or "SPUBLISH" when _selected is { } database:
                Append(database, command);
                break;
            case var name when name.TrimStart('_').StartsWith("FT.", StringComparison.Ordinal):
                CountWrite(); // Search indexes are not imported, but some of these commands also write keys.
                break;
            case var _ when _selected is { } database:
                CountWrite();
                Append(database, command);
                break;
        }
    }

    /// <summary>Sends the batch, and waits for its replies. Verification finds the effects of any errors.</summary>
    public void SendBatch()
    {
        foreach (var writes in _batch.GroupBy(write => write.Database, write => write.Command))
        {
            _shards.ForEach(shard => shard.Connection.Database = writes.Key);
            if (!target.HasSlots)
            {
                Writer.Write(writes.ToList());
                continue;
            }

            foreach (var commands in writes.SelectMany(ShardRouting.Split).GroupBy(FindConnection))
            {
                Interlocked.Add(ref _writeCount, ShardRouting.Send(commands.Key, [.. commands]));
            }
        }

        _batch.Clear();
        _batchBytes = 0;
    }

    /// <summary>Adds a command to <see cref="WriteCount"/>.</summary>
    public void CountWrite() => Interlocked.Increment(ref _writeCount);

    public void Dispose() => _shards.ForEach(shard => shard.Connection.Dispose());

    private int? ToTarget(ReadOnlyMemory<byte> source) =>
        databases.ToTarget(int.Parse(source.Span, CultureInfo.InvariantCulture));

    // MOVE key db
    private void Move(ReadOnlyMemory<byte>[] command)
    {
        switch (_selected, ToTarget(command[2]))
        {
            case ({ } from, { } to):
                CountWrite();
                Execute(from, command[0], command[1], RdbReader.FormatInteger(to));
                break;
            case ({ } from, null):
                Append(from, RespClient.Command("DEL", command[1]));
                break;
            case (null, not null):
                CountWrite();
                break;
        }
    }

    // COPY source destination [DB db] [REPLACE]
    private void Copy(ReadOnlyMemory<byte>[] command)
    {
        var destination = _selected;
        for (var i = 3; i < command.Length - 1; i++)
        {
            if (Ascii.EqualsIgnoreCase(command[i].Span, "DB"u8))
            {
                destination = ToTarget(command[++i]);
                command[i] = RdbReader.FormatInteger(destination ?? 0);
            }
        }

        if (destination is not null)
        {
            CountWrite();
        }

        switch (_selected, destination)
        {
            case ({ } from, { } to) when from == to:
                Append(from, command);
                break;
            case (not null, { } to) when target.HasSlots && ShardRouting.FindStrandedKey(command) is { } key:
                Append(to, RespClient.Command("DEL", key));
                break;
            case ({ } from, not null):
                Execute(from, command);
                break;
        }
    }

    private void Swap(int? first, int? second)
    {
        if (first == second)
        {
            return;
        }

        CountWrite();
        if (first is not null && second is not null && !target.HasSlots)
        {
            SendBatch();
            Append(database: 0, RespClient.Command($"SWAPDB {first} {second}"));
            SendBatch();
        }
        else
        {
            foreach (var database in new[] { first, second }.OfType<int>())
            {
                Clear(database);
            }
        }
    }

    // The target's other databases are not the import's to flush when it copies a single one.
    private void ClearAll()
    {
        if (databases.OnlySource is { } source)
        {
            Clear(databases.ToTarget(source)!.Value);
        }
        else
        {
            var keyspaces = ExecuteOnAll(database: 0, RespClient.Command("INFO keyspace"));
            foreach (var database in keyspaces.SelectMany(info => KeyReader.ParseDatabaseSizes(info).Keys).Distinct())
            {
                Clear(database);
            }
        }
    }

    private void Clear(int database)
    {
        if (SourceMaster is not null
            || MayHaveIndex(database)
            || ExecuteOnAll(database, RespClient.Command("FLUSHDB")).Exists(reply => reply.Kind == ReplyKind.Error))
        {
            DeleteKeys(database);
        }
    }

    // The target's search indexes are the user's own, and a flush would delete them.
    private bool MayHaveIndex(int database) => !target.HasSlots
        && SearchIndexes.GetNames(ExecuteOnAll(database, RespClient.Command("FT._LIST"))[0]) is not [];

    // A cluster may refuse to flush (ALLOW_FLUSH), but must not keep the keys that the source has deleted.
    private void DeleteKeys(int database)
    {
        foreach (var (_, connection) in _shards)
        {
            var cursor = "0";
            while (Execute(connection, database, RespClient.Command($"SCAN {cursor} COUNT 500")).Items
                is [var next, var page])
            {
                var names = page.Items!.Select(name => name.Text).Where(name => SourceMaster?.Owns(name.Span) != false);
                if (RespClient.Command("DEL", [.. names]) is [_, _, ..] deletion)
                {
                    connection.Send(target.HasSlots ? [.. ShardRouting.Split(deletion)] : [deletion]);
                }

                cursor = next.ToText();
                if (cursor == "0")
                {
                    break;
                }
            }
        }
    }

    private TargetConnection FindConnection(ReadOnlyMemory<byte>[] command) =>
        _shards.Find(shard => shard.Shard.Owns(ShardRouting.GetKey(command).Span)).Connection;

    private List<Reply> ExecuteOnAll(int database, ReadOnlyMemory<byte>[] command) =>
        _shards.ConvertAll(shard => Execute(shard.Connection, database, command));

    private void Execute(int database, params ReadOnlyMemory<byte>[] command) =>
        Execute(FindConnection(command), database, command);

    // Sends a command on its own, after the batch. It must be idempotent, because a retry can repeat it.
    private Reply Execute(TargetConnection connection, int database, ReadOnlyMemory<byte>[] command)
    {
        SendBatch();
        connection.Database = database;
        return connection.Send(command)[0];
    }

    private void Append(int database, ReadOnlyMemory<byte>[] command)
    {
        _batch.Add((database, command));
        _batchBytes += command.Sum(argument => argument.Length);
    }
}
