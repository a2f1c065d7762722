using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Import;

/// <summary>
/// Connects to a Redis server as a replica: receives its RDB snapshot, then forwards its write stream to the target.
/// </summary>
internal sealed class ReplicationClient : IDisposable
{
    // A node rejects larger requests, so they are skipped. Verification then finds the affected key.
    private const int MaxCommandBytes = Limits.MaxRequestBytes;

    private const string EofMarkerPrefix = "$EOF:";

    private static readonly TimeSpan CatchUpPollInterval = TimeSpan.FromMilliseconds(50);

    // Redis disconnects a replica that stops sending acknowledgements.
    private static readonly TimeSpan AckInterval = TimeSpan.FromSeconds(1);

    private readonly RespClient _client;
    private readonly int _eofMarkerLength;
    private readonly long _snapshotOffset; // The source's replication offset at the time of the snapshot.
    private readonly Timer _ackTimer;
    private long _appliedOffset;
    private WriteForwarder? _forwarder;

    /// <summary>Requests a full resynchronization and waits until the snapshot starts to arrive.</summary>
    /// <exception cref="ReplicationRefusedException">The server does not accept this client as a replica.</exception>
    public ReplicationClient(RedisEndpoint source)
    {
        _client = new RespClient(source, spoolInput: true);
        try
        {
            _client.Execute("REPLCONF", "capa", "eof", "capa", "psync2");
            _client.Send(RespClient.Command("PSYNC ? -1"));
            var reply = ReadNonEmptyLine();
            if (reply.Split(' ') is not ["+FULLRESYNC", _, var offset])
            {
                throw new ReplicationRefusedException(reply);
            }

            _snapshotOffset = long.Parse(offset, CultureInfo.InvariantCulture);
            _appliedOffset = _snapshotOffset;

            // The header is "$<length>", or "$EOF:<marker>" for a diskless transfer, which ends with that marker.
            var header = ReadNonEmptyLine();
            var isDiskless = header.StartsWith(EofMarkerPrefix, StringComparison.Ordinal);
            _eofMarkerLength = isDiskless ? header.Length - EofMarkerPrefix.Length : 0;
        }
        catch
        {
            _client.Dispose();
            throw;
        }

        Snapshot = new RdbFile(_client.Input);
        _ackTimer = new Timer(_ => SendAck(), null, AckInterval, AckInterval);
    }

    /// <summary>The source's data at the start. Read it to the end before <see cref="StartForwarding"/>.</summary>
    public RdbFile Snapshot { get; }

    /// <summary>The forwarding loop. Once started, it ends only by faulting, when either side is lost.</summary>
    public Task Forwarding { get; private set; } = Task.CompletedTask;

    /// <inheritdoc cref="WriteForwarder.WriteCount"/>
    public long WriteCount => _forwarder?.WriteCount ?? 0;

    /// <summary>The replication offset up to which the source's writes have been sent to the target.</summary>
    private long AppliedOffset => Interlocked.Read(ref _appliedOffset);

    /// <summary>Starts forwarding the source's writes on a dedicated thread.</summary>
    /// <param name="forwarder">Receives the writes. It is disposed when forwarding ends.</param>
    public void StartForwarding(WriteForwarder forwarder)
    {
        _forwarder = forwarder;
        Forwarding = Task.Factory.StartNew(
            () => Forward(forwarder),
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
    }

    /// <summary>Waits until the target has every write that the source has executed so far. Thread-safe.</summary>
    /// <param name="source">A separate connection to the source, used to read its current offset.</param>
    /// <exception cref="AggregateException"><see cref="Forwarding"/> has failed.</exception>
    public void WaitForCatchUp(RespClient source)
    {
        var sourceOffset = long.Parse(
            KeyReader.FindInfoField(source, "replication", "master_repl_offset")!, CultureInfo.InvariantCulture);
        while (AppliedOffset < sourceOffset)
        {
            Forwarding.Wait(CatchUpPollInterval);
        }
    }

    public void Dispose()
    {
        _ackTimer.Dispose();
        _client.Dispose();
    }

    private void Forward(WriteForwarder forwarder)
    {
        using var owned = forwarder;
        var input = _client.Input;
        input.Read(_eofMarkerLength);

        var streamStart = input.Position;
        while (true)
        {
            var commandStart = input.Position;
            var line = input.ReadLine(); // An empty line is a keepalive.
            var arguments = line.Length == 0 ? null : _client.ReadValue(line).Items;
            if (input.Position - commandStart > MaxCommandBytes)
            {
                forwarder.CountWrite();
            }
            else if (arguments is { Length: > 0 })
            {
                forwarder.Add(Array.ConvertAll(arguments, argument => argument.Text));
            }

            if (!input.HasBufferedData || forwarder.IsBatchFull)
            {
                forwarder.SendBatch();
                Interlocked.Exchange(ref _appliedOffset, _snapshotOffset + input.Position - streamStart);
            }
        }
    }

    // Redis sends empty lines as keepalives while it prepares the snapshot.
    private string ReadNonEmptyLine()
    {
        string line;
        do
        {
            line = _client.Input.ReadLine();
        }
        while (line.Length == 0);

        return line;
    }

    private void SendAck()
    {
        try
        {
            _client.Send(RespClient.Command($"REPLCONF ACK {AppliedOffset}"));
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // The thread that reads from this connection sees the same failure and reports it.
        }
    }
}
