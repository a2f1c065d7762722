using KvStore.Rdb;
using KvStore.Resp;

namespace KvStore.Cli.Import;

/// <summary>
/// Sends the commands of a replication stream to the target in batches, translated by a <see cref="DatabaseMap"/>. Not
/// thread-safe, except for <see cref="DeferredCount"/>.
/// </summary>
/// <remarks>
/// <para>
/// Each database has a pipeline of its own, because the writes behind a pipelined <c>SELECT</c> that fails would land
/// in another database. Writes to different databases commute; a command that spans databases is sent on its own.
/// </para>
/// <para>
/// A command that brings data in from a database that is not copied cannot be replayed, because the target does not
/// have that data. It is deferred to verification, which copies whatever the target lacks.
/// </para>
/// </remarks>
/// <param name="streamDatabase">The source's database at the start of the stream.</param>
internal sealed class WriteForwarder(
    ImportTarget target, DatabaseMap databases, int streamDatabase, CancellationToken cancellationToken) : IDisposable
{
    private const int MaxBatchCommands = 1_000;
    private const int MaxBatchBytes = 1 << 20;

    private readonly TargetConnection _connection = new(target, cancellationToken);
    private readonly List<(int Database, byte[] Encoded)> _batch = [];
    private long _batchBytes;
    private int? _selected = databases.ToTarget(streamDatabase); // The target's database for the stream's current one.
    private int _deferredCount;

    public bool IsBatchFull => _batch.Count >= MaxBatchCommands || _batchBytes > MaxBatchBytes;

    /// <summary>How many commands have been deferred to verification so far.</summary>
    public int DeferredCount => Volatile.Read(ref _deferredCount);

    /// <summary>Takes the next command of the stream. It reaches the target no later than the next flush.</summary>
    /// <param name="encoded">The same command as RESP.</param>
    public void Add(ReadOnlyMemory<byte>[] command, ReadOnlySpan<byte> encoded)
    {
        switch (Encoding.ASCII.GetString(command[0].Span).ToUpperInvariant())
        {
            case "PING" or "REPLCONF" or "MULTI" or "EXEC":
                break;
            case "SELECT":
                _selected = ToTarget(command[1]);
                break;
            case "FUNCTION" or "SCRIPT": // These belong to no database.
                Execute(database: 0, command);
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
            case var _ when _selected is { } database:
                AppendEncoded(database, encoded);
                break;
        }
    }

    /// <summary>Sends the batch, and waits for its replies. Verification finds the effects of any errors.</summary>
    public void Flush()
    {
        foreach (var writes in _batch.GroupBy(write => write.Database, write => write.Encoded))
        {
            var pipeline = writes.ToList();
            _connection.Database = writes.Key;
            _connection.Send(pipeline.Count, client => pipeline.ForEach(encoded => client.EnqueueRaw(encoded)));
        }

        _batch.Clear();
        _batchBytes = 0;
    }

    public void Dispose() => _connection.Dispose();

    private static ReadOnlyMemory<byte> Encode(string word) => Encoding.ASCII.GetBytes(word);

    private int? ToTarget(ReadOnlyMemory<byte> source) =>
        databases.ToTarget(int.Parse(source.Span, CultureInfo.InvariantCulture));

    // MOVE key db
    private void Move(ReadOnlyMemory<byte>[] command)
    {
        switch (_selected, ToTarget(command[2]))
        {
            case ({ } from, { } to):
                Execute(from, command[0], command[1], RdbReader.FormatInteger(to));
                break;
            case ({ } from, null):
                Append(from, Encode("DEL"), command[1]);
                break;
            case (null, not null):
                Defer();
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

        switch (_selected, destination)
        {
            case ({ } from, { } to) when from == to:
                Append(from, command);
                break;
            case ({ } from, not null):
                Execute(from, command);
                break;
            case (null, not null):
                Defer();
                break;
        }
    }

    private void Swap(int? first, int? second)
    {
        if (first is not null && second is not null)
        {
            // It goes alone, so that the retry of another command cannot repeat it.
            Execute(database: 0, Encode("SWAPDB"), Encode($"{first}"), Encode($"{second}"));
        }
        else if ((first ?? second) is { } database)
        {
            Clear(database);
            Defer();
        }
    }

    // The target's other databases are not the import's to flush when it copies a single one.
    private void ClearAll()
    {
        if (databases.OnlySource is { } source)
        {
            Clear(databases.ToTarget(source)!.Value);
        }
        else if (Execute(database: 0, Encode("FLUSHALL")).Kind == ReplyKind.Error)
        {
            var keyspace = Execute(database: 0, Encode("INFO"), Encode("keyspace"));
            foreach (var database in KeyReader.ParseDatabaseSizes(keyspace).Keys)
            {
                DeleteKeys(database);
            }
        }
    }

    private void Clear(int database)
    {
        if (Execute(database, Encode("FLUSHDB")).Kind == ReplyKind.Error)
        {
            DeleteKeys(database);
        }
    }

    // A cluster refuses to flush unless ALLOW_FLUSH is set, but must not keep the keys that the source has deleted.
    private void DeleteKeys(int database)
    {
        var cursor = Encode("0");
        while (Execute(database, Encode("SCAN"), cursor, Encode("COUNT"), Encode("500")).Items is [var next, var page])
        {
            if (page.Items is [_, ..] names)
            {
                Execute(database, [Encode("DEL"), .. names.Select(name => name.Text)]);
            }

            cursor = next.Text;
            if (cursor.Span.SequenceEqual("0"u8))
            {
                return;
            }
        }
    }

    private void Defer() => Interlocked.Increment(ref _deferredCount);

    // Sends a command on its own, after the batch.
    private Reply Execute(int database, params ReadOnlyMemory<byte>[] command)
    {
        Flush();
        _connection.Database = database;
        return _connection.Send(1, client => client.Enqueue(command))[0];
    }

    private void Append(int database, params ReadOnlySpan<ReadOnlyMemory<byte>> command)
    {
        var encoded = new ArrayBufferWriter<byte>();
        RespClient.WriteCommand(encoded, command);
        AppendEncoded(database, encoded.WrittenSpan);
    }

    private void AppendEncoded(int database, ReadOnlySpan<byte> encoded)
    {
        _batch.Add((database, encoded.ToArray()));
        _batchBytes += encoded.Length;
    }
}
