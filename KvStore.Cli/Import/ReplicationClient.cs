using KvStore.Resp.Rdb;

namespace KvStore.Cli.Import;

/// <summary>A server has no replicas, or not this one.</summary>
internal sealed class ReplicationRefusedException(string answer)
    : Exception(
        $"The source does not let itself be copied as its replicas do ({answer}), so its keys are read one by one.");

/// <summary>Hears what a server has and what it writes, as a replica of it does.</summary>
internal sealed class ReplicationClient : IDisposable
{
    private const int CommandsMax = 1_000; // Sent at once.
    private const int BytesMax = 1 << 20;

    private static readonly TimeSpan LookPause = TimeSpan.FromMilliseconds(50);
    // The server drops replicas that are silent for long.
    private static readonly TimeSpan ReportPause = TimeSpan.FromSeconds(1);

    private readonly RespClient _client;
    private readonly int _database;
    private readonly string? _endMark;
    private readonly Timer _reports;
    private readonly long _offset; // Of the server's writes, where its file stops.
    private long _followedFrom;
    private long _applied;

    /// <exception cref="ReplicationRefusedException">The server has no replicas, or not this one.</exception>
    public ReplicationClient(Uri server)
    {
        _client = new RespClient(server, isSpooled: true);
        _database = RespClient.DatabaseOf(server);
        try
        {
            _client.Ask("REPLCONF", "capa", "eof", "capa", "psync2");
            _client.Add("PSYNC ?", "-1"u8.ToArray());
            _client.Flush();
            var answer = NextLine();
            if (answer.Split(' ') is not ["+FULLRESYNC", _, var offset])
            {
                throw new ReplicationRefusedException(answer);
            }

            _applied = _offset = long.Parse(offset, CultureInfo.InvariantCulture);
            var head = NextLine(); // $ and the length, or $EOF: and a mark that stands behind the file.
            _endMark = head.StartsWith("$EOF:", StringComparison.Ordinal) ? head["$EOF:".Length..] : null;
        }
        catch
        {
            _client.Dispose();
            throw;
        }

        File = new RdbFile(_client.Input, _database);
        _reports = new Timer(_ => Report(), null, ReportPause, ReportPause);
    }

    /// <summary>What the server had when this began. It is read first.</summary>
    public RdbFile File { get; }

    /// <summary>Ends when the server is gone, or the target.</summary>
    public Task Following { get; private set; } = Task.CompletedTask;

    // Up to where the target has what the server has written.
    private long Applied => Interlocked.Read(ref _applied);

    /// <summary>Waits until the target has done all that the server has done by now; any thread.</summary>
    /// <param name="server">Another connection to it.</param>
    public void CatchUp(RespClient server)
    {
        const string Name = "master_repl_offset:";
        var line = server.AskOrFail("INFO", "replication").ToText().Split("\r\n")
            .First(line => line.StartsWith(Name, StringComparison.Ordinal));
        while (Applied < long.Parse(line.AsSpan(Name.Length), CultureInfo.InvariantCulture))
        {
            Following.Wait(LookPause);
        }
    }

    /// <summary>Has a target do what the server does, once the file is read.</summary>
    public void Follow(Uri target) => Following = Task.Factory.StartNew(
        () =>
        {
            using var connection = new TargetConnection(target);
            Follow(connection);
        },
        TaskCreationOptions.LongRunning);

    public void Dispose()
    {
        _reports.Dispose();
        _client.Dispose();
    }

    private void Follow(TargetConnection target)
    {
        var input = _client.Input;
        input.Read(_endMark?.Length ?? 0);
        _followedFrom = input.Position;
        var current = 0;
        var commands = new ArrayBufferWriter<byte>();
        var count = 0;
        while (true)
        {
            input.BeginCapture();
            var words = ReadCommand();
            var command = input.EndCapture(BytesMax * 7);
            switch (words is [var name, ..] ? Encoding.ASCII.GetString(name.Span).ToUpperInvariant() : "")
            {
                case "SELECT":
                    current = int.Parse(words[1].Span, CultureInfo.InvariantCulture);
                    break;
                case "" or "PING" or "REPLCONF" or "MULTI" or "EXEC":
                    break;
                default:
                    if (current == _database && command is { } raw) // What is longer, no node takes.
                    {
                        commands.Write(raw.Span);
                        count++;
                    }

                    break;
            }

            if (!input.HasBufferedData || count >= CommandsMax || commands.WrittenCount > BytesMax)
            {
                target.Send(count, client => client.AddRaw(commands.WrittenSpan));
                (count, _) = (0, Interlocked.Exchange(ref _applied, _offset + input.Position - _followedFrom));
                commands.ResetWrittenCount();
            }
        }
    }

    // The server sends empty lines while it prepares the file.
    private string NextLine() => _client.Input.ReadLine() is { Length: > 0 } line ? line : NextLine();

    private ReadOnlyMemory<byte>[] ReadCommand()
    {
        var line = _client.Input.ReadLine();
        if (line.Length == 0)
        {
            return [];
        }

        var words = new ReadOnlyMemory<byte>[int.Parse(line.AsSpan(1), CultureInfo.InvariantCulture)];
        for (var i = 0; i < words.Length; i++)
        {
            words[i] = _client.Input.Read(int.Parse(_client.Input.ReadLine().AsSpan(1), CultureInfo.InvariantCulture));
            _client.Input.Read("\r\n".Length);
        }

        return words;
    }

    private void Report()
    {
        try
        {
            _client.Add("REPLCONF ACK", RdbReader.FormatInteger(Applied));
            _client.Flush();
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            // Whoever reads is told.
        }
    }
}
