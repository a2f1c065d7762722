namespace KvStore.Benchmarks;

/// <summary>One row of the comparison.</summary>
/// <param name="Id">The name by which <c>--rows</c> selects the workload.</param>
/// <param name="Title">The name in the results.</param>
/// <param name="WriteRequest">Writes the commands of one random request.</param>
internal sealed record Workload(string Id, string Title, Action<RequestWriter> WriteRequest)
{
    /// <summary>Creates a workload that runs its own rounds, and writes no requests.</summary>
    public Workload(string id, string title, WorkloadKind kind, RoundRunner runRound)
        : this(id, title, _ => { })
    {
        Kind = kind;
        RunRound = runRound;
    }

    public WorkloadKind Kind { get; }

    /// <summary>Runs a round in place of <see cref="WriteRequest"/>; null for Redis commands.</summary>
    public RoundRunner? RunRound { get; }

    /// <summary>The system to which the workload's main ratio refers.</summary>
    public SystemRole Reference => Kind == WorkloadKind.Http ? SystemRole.Etcd : SystemRole.Redis;

    /// <summary>The limit on the rounds of a workload that is too slow for all of <c>--rounds</c>.</summary>
    public int MaxRounds { get; init; } = int.MaxValue;

    /// <summary>The data that must be loaded first, if any.</summary>
    public DataSet? Data { get; init; }

    /// <summary>Whether the workload modifies data, so that Redis and Valkey are also measured with WAIT.</summary>
    public bool HasWrites { get; init; }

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

/// <summary>Runs one round of a workload.</summary>
/// <exception cref="Analysis.Common.AnalysisException">A request failed.</exception>
internal delegate Task<Measurement> RoundRunner(WorkloadRound round, CancellationToken cancellationToken);

/// <summary>What sends a workload's requests.</summary>
internal enum WorkloadKind
{
    /// <summary>The load generator sends Redis commands.</summary>
    Commands,

    /// <summary>The load generator sends HTTP requests to the leader.</summary>
    Http,

    /// <summary>A real application completes a fixed number of jobs.</summary>
    Application,

    /// <summary>A tool copies a data set. Each round starts its own stores, and measures what they use.</summary>
    Transfer,
}

/// <summary>Data that one or more workloads need. It is loaded once into each store.</summary>
/// <param name="RequestCount">The number of requests that load the data.</param>
/// <param name="WriteRequest">Writes the request with the given number, counting from 0.</param>
/// <param name="WarmUp">Requests that then read the data once, for stores that cache only what is read.</param>
internal sealed record DataSet(int RequestCount, Action<RequestWriter, int> WriteRequest, DataSet? WarmUp = null);
