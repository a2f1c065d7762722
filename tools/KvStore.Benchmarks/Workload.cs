namespace KvStore.Benchmarks;

/// <summary>One row of the comparison.</summary>
/// <param name="Id">The name by which <c>--rows</c> selects the workload.</param>
/// <param name="Title">The name in the results.</param>
/// <param name="WriteRequest">Writes the commands of one random request.</param>
internal sealed record Workload(string Id, string Title, Action<RequestWriter> WriteRequest)
{
    /// <summary>The data that must be loaded first, if any.</summary>
    public DataSet? Data { get; init; }

    /// <summary>Whether the workload modifies data, so that Redis and Valkey are also measured with WAIT.</summary>
    public bool HasWrites { get; init; }

    /// <summary>If BullMQ sends the requests in place of <see cref="WriteRequest"/>, its script's mode.</summary>
    public string? BullMqMode { get; init; }

    /// <summary>The number of commands in a request. Each command counts toward the throughput.</summary>
    public int PipelineDepth { get; init; } = 1;

    /// <summary>The throughput that KvStore aims for, as a ratio to that of Redis.</summary>
    public double? Target { get; init; }

    /// <summary>The throughput that KvStore aims for, as a ratio to that of Redis with WAIT.</summary>
    public double? TargetWithWait { get; init; }

    /// <summary>Writes <see cref="PipelineDepth"/> random commands.</summary>
    public void WritePipeline(RequestWriter request)
    {
        for (var index = 0; index < PipelineDepth; index++)
        {
            WriteRequest(request);
        }
    }
}

/// <summary>Data that one or more workloads need. It is loaded once into each store.</summary>
/// <param name="RequestCount">The number of requests that load the data.</param>
/// <param name="WriteRequest">Writes the request with the given number, counting from 0.</param>
/// <param name="WarmUp">Requests that then read the data once, for stores that cache only what is read.</param>
internal sealed record DataSet(int RequestCount, Action<RequestWriter, int> WriteRequest, DataSet? WarmUp = null);
