using KvStore.Node.Runtime;
using KvStore.Node.Sharding;
using KvStore.Tests.Cli;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

/// <summary>Adds a second shard to one that has all slots. The hash tag a then moves, and b stays.</summary>
public abstract class SlotMoveTestBase : IAsyncLifetime
{
    protected const string OperatorLogin = $"AUTH default \"{TestShard.Secret}\"";

    protected SlotMoveTestBase()
    {
        Source = new("shard1", configure: ConfigureSource);
        Target = new("shard2", configure: ConfigureTarget);
    }

    protected TestShard Source { get; }

    protected TestShard Target { get; }

    protected TaskCompletionSource Stopped { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    protected TaskCompletionSource Resumed { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    protected string Moved => $"-MOVED 15495 {Target.RedisAddress}";

    /// <summary>Sees each response to the target, which waits at the first match until <see cref="Resumed"/>.</summary>
    private protected Func<ShardResponse, bool> StopsAt { get; set; } = _ => false;

    /// <summary>Sees each request of the target.</summary>
    private protected Action<ShardRequest> OnSending { get; set; } = _ => { };

    /// <summary>The clock by which the shards tell whether they have clients.</summary>
    private readonly ManualTimestamps _pacerTime = new();

    private protected BackgroundPacer SourcePacer => field ??= new(_pacerTime);

    private protected BackgroundPacer TargetPacer => field ??= new(_pacerTime);

    public async ValueTask InitializeAsync()
    {
        await TestShard.StartAllAsync(Source);
        await Target.StartAsync(Source, Target);
    }

    public virtual async ValueTask DisposeAsync()
    {
        await Task.WhenAll(Source.DisposeAsync().AsTask(), Target.DisposeAsync().AsTask());
        GC.SuppressFinalize(this);
    }

    private protected static async Task<string[]> RunAsync(TestShard shard, params string[] commands)
    {
        using var client = await shard.Primary.ConnectRedisAsync();
        var replies = await client.ExecutePipelineAsync(commands);
        Assert.DoesNotContain(replies, reply => reply.StartsWith('-'));
        return replies;
    }

    /// <summary>Makes the target a member without slots. Only then does it keep a setting of its own.</summary>
    private protected async Task JoinAsync()
    {
        await Source.Nodes.Leader.Services.GetRequiredService<SlotMover>()
            .Members.AddAsync(Target.Name, Target.Entry, CancellationToken.None);
        await Target.WaitForAsync("EVAL \"return 'joined'\" 0", "$6 joined");
    }

    private protected Task<CliResult> AddAsync() =>
        Source.RunToolAsync($"shard add {Target.Url}").WaitAsync(Eventually.Deadline);

    // Returns the running tool once the target has got a certain response, and has yet to act on it.
    private protected async Task<Task<CliResult>> AddUntilAsync(Func<ShardResponse, bool> stopsAt)
    {
        StopsAt = stopsAt;
        var adding = AddAsync();
        if (await Task.WhenAny(adding, Stopped.Task) == adding)
        {
            Assert.Fail($"The tool has ended: {await adding}");
        }

        return adding;
    }

    private protected async Task ResumeAsync(Task<CliResult> adding)
    {
        Resumed.SetResult();
        (await adding).AssertSuccess();
    }

    private protected static void ChangeContext(IServiceCollection services, Func<MoveContext, MoveContext> change)
    {
        var create = services.Last(service => service.ServiceType == typeof(MoveContext)).ImplementationFactory!;
        services.AddSingleton(provider => change((MoveContext)create(provider)));
    }

    protected virtual void ConfigureSource(IServiceCollection services) =>
        ChangeContext(services, context => context with { Pacer = SourcePacer });

    /// <summary>Makes a shard's moves see a rate of writes, whatever its clients do.</summary>
    private protected void SetLoad(BackgroundPacer pacer, int writesPerSecond)
    {
        _pacerTime.Advance(TimeSpan.FromMinutes(1));
        pacer.Sample();
        pacer.OnWrites(writesPerSecond, bytes: 0);
        _pacerTime.Advance(TimeSpan.FromSeconds(1));
        pacer.Sample();
    }

    protected virtual void ConfigureTarget(IServiceCollection services)
    {
        ChangeContext(services, context =>
        {
            Assert.Same(context.Replica.Pacer, context.Pacer);
            return context with { Send = SendAsync, Pacer = TargetPacer };

            async Task<ShardResponse> SendAsync(ShardRequest request, CancellationToken cancellationToken)
            {
                OnSending(request);
                var response = await context.Send(request, cancellationToken);
                await (StopsAt(response) && Stopped.TrySetResult() ? Resumed.Task : Task.CompletedTask)
                    .WaitAsync(cancellationToken);
                return response;
            }
        });
    }
}
