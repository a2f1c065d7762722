using System.Threading.Channels;
using KvStore.Rdb;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Sends one client an export, which a thread of its own produces from a committed state. The thread waits whenever the
/// client does, so an export of any size takes little memory.
/// </summary>
internal sealed class ExportTransfer(RedisConnection connection) : IDisposable
{
    private const int MaxQueuedPieces = 8;

    private static readonly TimeSpan CommitTimeout = TimeSpan.FromSeconds(10);

    // Redis sends an empty line this often while it prepares a file, so that its client does not time out.
    private static readonly TimeSpan KeepAliveInterval = TimeSpan.FromSeconds(1);

    private readonly RedisServer _server = connection.Server;
    private readonly Channel<ReadOnlyMemory<byte>> _pieces =
        Channel.CreateBounded<ReadOnlyMemory<byte>>(MaxQueuedPieces);

    private readonly CancellationTokenSource _canceled =
        CancellationTokenSource.CreateLinkedTokenSource(connection.Server.Stopping);

    private volatile bool _sendsKeepAlives = true;

    /// <summary>Whether the client has been sent anything but empty lines.</summary>
    public bool HasSent { get; private set; }

    private CancellationToken Canceled => _canceled.Token;

    /// <summary>Opens a state that has every write which a read would see now, and sends what is produced.</summary>
    /// <param name="after">The index after which the producer reads the log; null if it reads none.</param>
    /// <param name="produce">Receives the state, and that log unless it has been compacted.</param>
    /// <returns>The error that has ended the export, or null.</returns>
    /// <exception cref="IOException">The client has disconnected.</exception>
    public async Task<Reply?> RunAsync(long? after, Action<StateView, LogReader?> produce)
    {
        if (_server.Shards?.Problem is { } problem)
        {
            return Reply.Error($"CLUSTERDOWN {problem}");
        }

        var read = await connection.Reads.ReadAsync(ReadLatestIndex, request: default);
        if (read.Kind == ReplyKind.Error)
        {
            return read;
        }

        if (!_server.ExportSlots.Wait(0, CancellationToken.None))
        {
            return Reply.Error("TRYAGAIN This node is already sending two exports. Try again when one has ended.");
        }

        try
        {
            var (openedView, openedLog) = await OpenAsync(Math.Max(read.Number, after ?? 0), after);
            using var view = openedView;
            using var log = openedLog;
            view.CancellationToken = Canceled;
            await SendAllAsync(() => produce(view, log));
            return null;
        }
        catch (RdbException e)
        {
            return Reply.Error($"ERR {e.Message}.");
        }
        catch (StorageException e)
        {
            return Reply.Error($"{(e is CorruptionException ? "ERR" : "TRYAGAIN")} {e.Message}");
        }
        catch (OperationCanceledException)
        {
            return Reply.Error("TRYAGAIN The node is stopping, or has closed this connection.");
        }
        finally
        {
            _server.ExportSlots.Release();
        }
    }

    /// <summary>Sends no more empty lines. For the producer.</summary>
    public void EndKeepAlives() => _sendsKeepAlives = false;

    /// <summary>Sends bytes, and blocks while the client is behind. For the producer.</summary>
    public void Send(ReadOnlySpan<byte> bytes) => Enqueue(bytes.ToArray());

    /// <summary>Sends a value, and blocks while the client is behind. For the producer.</summary>
    public void SendReply(Reply reply)
    {
        const int FramingBytes = 256;
        var encoded = new ArrayBufferWriter<byte>((int)reply.CountTextBytes() + FramingBytes);
        reply.WriteTo(encoded, isResp3: false);
        Enqueue(encoded.WrittenMemory);
    }

    public void Dispose() => _canceled.Dispose();

    private static Reply ReadLatestIndex(Transaction txn, Arguments request)
    {
        _ = txn.Keyspace;
        return txn.ReadPosition.Index;
    }

    private Task<(StateView View, LogReader? Log)> OpenAsync(long minIndex, long? after) => _server.Loop.ReadWhenAsync(
        raft => raft.ApplicableIndex >= minIndex,
        CommitTimeout,
        replica =>
        {
            CommandException.ThrowIf(
                replica.Raft.ApplicableIndex < minIndex, $"TRYAGAIN This node has not committed index {minIndex}.");
            var view = replica.Views.OpenCommittedView();
            try
            {
                return (view, after is { } index ? replica.Views.OpenCommittedLog(index + 1, view.Index) : null);
            }
            catch
            {
                view.Dispose();
                throw;
            }
        });

    private void Enqueue(ReadOnlyMemory<byte> piece) =>
        _pieces.Writer.WriteAsync(piece, Canceled).AsTask().GetAwaiter().GetResult();

    private async Task SendAllAsync(Action produce)
    {
        var producing = Task.Factory.StartNew(
            Produce, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        try
        {
            while (await WaitForPieceAsync())
            {
                while (_pieces.Reader.TryRead(out var piece))
                {
                    HasSent = true;
                    await WriteAsync(piece);
                }
            }
        }
        catch
        {
            // The producer must not outlive its view.
            await _canceled.CancelAsync();
            await producing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        await producing;

        void Produce()
        {
            try
            {
                produce();
            }
            finally
            {
                _pieces.Writer.Complete();
            }
        }
    }

    private async Task<bool> WaitForPieceAsync()
    {
        var waiting = _pieces.Reader.WaitToReadAsync(CancellationToken.None).AsTask();
        while (!await TryWaitAsync(waiting))
        {
            if (_sendsKeepAlives)
            {
                await WriteAsync("\n"u8.ToArray());
            }
        }

        return await waiting;
    }

    // Without a checkpoint, a proxy takes the pieces for one reply, and never continues it with another node's.
    private async Task WriteAsync(ReadOnlyMemory<byte> piece)
    {
        connection.Replies.Output.Write(piece.Span);
        await connection.Output.SendWrittenAsync();
        while (!await TryWaitAsync(connection.Output.Reading))
        {
        }
    }

    // Waits for one interval at most. A killed client may have lost its permission.
    private async Task<bool> TryWaitAsync(Task task)
    {
        await task.WaitAsync(KeepAliveInterval, _server.Time, Canceled)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return Canceled.IsCancellationRequested || connection.IsKilled || connection.IsAbandoned
            ? throw new OperationCanceledException()
            : task.IsCompleted;
    }
}
