namespace KvStore.Tests.Fuzz;

/// <summary>A parser, with valid samples of its input and the checks of what it does with a mutated one.</summary>
internal abstract class FuzzTarget : IAsyncDisposable
{
    // Inputs have a few kilobytes, so only a hang takes this long.
    private static readonly TimeSpan CaseTimeout = TimeSpan.FromMinutes(1);

    private static readonly OrderedDictionary<string, Func<FuzzTarget>> Factories = new()
    {
        ["resp"] = () => new RespTarget(),
        ["tunnel-frames"] = () => new TunnelFrameTarget(),
        ["relay-frames"] = () => new RelayFrameTarget(),
        ["peer-messages"] = () => new PeerMessageTarget(),
        ["handshakes"] = () => new HandshakeTarget(),
        ["restore"] = () => new RestoreTarget(),
        ["function-restore"] = () => new FunctionRestoreTarget(),
        ["rdb-file"] = () => new RdbFileTarget(),
        ["backup"] = () => new BackupObjectTarget(),
    };

    private string _name = "";

    public static IReadOnlyList<string> Names => Factories.Keys;

    /// <summary>What one case may allocate on its own thread, including its checks.</summary>
    protected virtual long MaxAllocatedBytes => 32 << 20;

    /// <summary>Creates the target with one of the <see cref="Names"/>.</summary>
    public static async Task<FuzzTarget> StartAsync(string name)
    {
        var target = Factories[name]();
        target._name = name;
        await target.InitializeAsync();
        return target;
    }

    /// <summary>Runs the case that a seed determines. A failure says how to replay it.</summary>
    /// <returns>Whether the parser accepted the input.</returns>
    public async Task<bool> RunSeedAsync(int seed)
    {
        try
        {
            return await Task.Run(() => RunMeasuredAsync(new Random(seed))).WaitAsync(CaseTimeout);
        }
        catch (Exception e)
        {
            throw new InvalidOperationException(
                $"The fuzz case failed. To replay: dotnet run --project KvStore.Tests -- fuzz {_name} {seed}", e);
        }
    }

    public virtual ValueTask DisposeAsync() => ValueTask.CompletedTask;

    /// <summary>Prepares what all cases share.</summary>
    protected virtual Task InitializeAsync() => Task.CompletedTask;

    /// <summary>Mutates a sample and parses it. Catches only the exceptions that the parser documents.</summary>
    /// <returns>Whether the parser accepted the input.</returns>
    protected abstract Task<bool> RunAsync(Random random);

    // The input is in memory, so a parser has finished by the time that its task is returned.
    private async Task<bool> RunMeasuredAsync(Random random)
    {
        var bytesBefore = GC.GetAllocatedBytesForCurrentThread();
        var running = RunAsync(random);
        var allocatedBytes = GC.GetAllocatedBytesForCurrentThread() - bytesBefore;
        var isAccepted = await running;
        Assert.True(allocatedBytes <= MaxAllocatedBytes, $"The case allocated {allocatedBytes:N0} bytes.");
        return isAccepted;
    }
}
