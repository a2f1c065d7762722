using System.Net;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;

namespace KvStore.Benchmarks;

/// <summary>
/// A client that reads a key of its own, one request at a time. It is the key's only writer, so a read is stale unless
/// it returns the last acknowledged write.
/// </summary>
/// <param name="readers">The address of each connection on which it reads.</param>
internal sealed class ReadProbe(IPEndPoint primary, IEnumerable<IPEndPoint> readers)
{
    private static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(60);

    private readonly string _key = $"probe:{Guid.NewGuid():N}";
    private int _version;

    /// <summary>The latency of each read, without that of a write before it.</summary>
    public List<double> LatenciesUs { get; } = [];

    public int StaleCount { get; private set; }

    /// <summary>Reads equally often on each connection, in turn, for at least the duration.</summary>
    /// <param name="readsPerTurn">The number of reads on one connection before the next is used.</param>
    /// <param name="isAfterWrite">Whether each read follows the acknowledgement of a write.</param>
    /// <exception cref="AnalysisException">A request failed.</exception>
    public void Run(TimeSpan duration, int readsPerTurn, bool isAfterWrite, CancellationToken cancellationToken)
    {
        var start = Stopwatch.GetTimestamp();
        using var writer = new RespConnection(primary, ResponseTimeout);
        var connections = readers.Select(reader => new RespConnection(reader, ResponseTimeout)).ToList();
        try
        {
            // Connecting is not measured, and would give a replica time to catch up.
            connections.ForEach(connection => Execute(connection, "GET", _key));
            do
            {
                foreach (var connection in connections.SelectMany(each => Enumerable.Repeat(each, readsPerTurn)))
                {
                    cancellationToken.ThrowIfCancellationRequested();
                    if (isAfterWrite || _version == 0)
                    {
                        _version++;
                        Execute(writer, "SET", _key, $"{_version}");
                    }

                    Read(connection);
                }
            }
            while (Stopwatch.GetElapsedTime(start) < duration);
        }
        catch (IOException e)
        {
            throw new AnalysisException($"A connection of the client that checks its reads failed: {e.Message}", e);
        }
        finally
        {
            connections.ForEach(connection => connection.Dispose());
        }
    }

    private static string Execute(RespConnection connection, params string[] command)
    {
        var reply = connection.Execute(command)[0];
        return reply.StartsWith('-') ? throw new AnalysisException($"{command[0]} failed: {reply}") : reply;
    }

    private void Read(RespConnection connection)
    {
        var start = Stopwatch.GetTimestamp();
        var value = Execute(connection, "GET", _key);
        LatenciesUs.Add(Stopwatch.GetElapsedTime(start).TotalMicroseconds);
        if (value != $"{_version}")
        {
            StaleCount++;
        }
    }
}
