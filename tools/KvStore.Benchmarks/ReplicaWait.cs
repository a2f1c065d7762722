namespace KvStore.Benchmarks;

/// <summary>The command that is pipelined behind each write, so that Redis waits for its replicas.</summary>
/// <param name="IsAof">True for <c>WAITAOF</c>, which waits for their fsyncs; false for <c>WAIT</c>.</param>
internal sealed record ReplicaWait(int Replicas, bool IsAof = false)
{
    private const int TimeoutMs = 5000; // KvStore's default write timeout.

    /// <summary>Adds the command to a request. The last number in its reply counts the replicas.</summary>
    public void WriteTo(RequestWriter request) =>
        (IsAof ? request.Command("WAITAOF", 3).Number(1) : request.Command("WAIT", 2))
            .Number(Replicas)
            .Number(TimeoutMs);

    public override string ToString() => IsAof ? $"WAITAOF 1 {Replicas}" : $"WAIT {Replicas}";
}
