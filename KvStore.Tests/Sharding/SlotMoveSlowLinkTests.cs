using System.Diagnostics;
using System.IO.Pipelines;
using KvStore.Client;
using KvStore.Node.Sharding;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

/// <summary>The target receives at most 3 MB/s through the source's proxy, and has a timeout of 1 s.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class SlotMoveSlowLinkTests : SlotMoveTestBase
{
    private readonly ManualTimestamps _sourceTime = new();
    private int _offerCount;

    [Fact]
    public async Task A_large_write_just_before_the_handover_is_copied_while_the_source_serves()
    {
        const int ValueBytes = 4 << 20;
        var adding = await AddUntilAsync(response => response is { Index: > 0, SnapshotId: 0, Backlog: 0 });
        await RunAsync(Source, $"SET a {new string('x', ValueBytes)}");
        var target = Target.Nodes.Leader.Services.GetRequiredService<ShardRouter>();
        var keysInHandover = 0;
        StopsAt = response =>
        {
            keysInHandover += response.IsHandedOver || target.IsHoldingRequests ? response.Rows?.Keys.Count ?? 0 : 0;
            return false;
        };

        await ResumeAsync(adding);

        Assert.Equal([$":{ValueBytes}"], await RunAsync(Target, "STRLEN a"));
        Assert.Equal(0, keysInHandover);
    }

    [Fact]
    public async Task The_source_keeps_its_snapshot_while_a_page_takes_minutes()
    {
        await RunAsync(Source, "SET a 1");
        var adding = await AddUntilAsync(response => response.Rows is not null);

        for (var i = 0; i < 3; i++)
        {
            _sourceTime.Advance(TimeSpan.FromSeconds(40));
            var count = Volatile.Read(ref _offerCount);
            await Eventually.IsTrueAsync("two offers", () => Task.FromResult(_offerCount >= count + 2));
        }

        Assert.True(Source.Nodes.Leader.Services.GetRequiredService<SlotMover>().Exporter.Snapshot.IsOpen);
        await ResumeAsync(adding);
    }

    [Theory]
    [InlineData("a", true)]
    [InlineData("b", false)]
    public async Task A_large_write_after_the_check_of_the_size_defers_the_handover_of_its_slot(string key, bool defers)
    {
        var adding = await AddUntilAsync(response => response.Index > 0);
        var traceId = ActivityContext.Parse((await Source.GetMapAsync()).Move!.TraceParent, null).TraceId;
        Task? writing = null;

        // The span starts between the check and the entry of the handover.
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name.StartsWith("KvStore", StringComparison.OrdinalIgnoreCase),
            Sample = (ref options) =>
            {
                if (options.Name == "hand over slots" && options.Parent.TraceId == traceId)
                {
                    writing ??= RunAsync(Source, $"SET {key} {new string('x', 1_200_000)}");
                    writing.Wait();
                }

                return ActivitySamplingResult.None;
            },
        };
        ActivitySource.AddActivityListener(listener);
        var isDeferred = false;
        StopsAt = response => isDeferred |= response.IsHandoverDeferred;

        await ResumeAsync(adding);

        Assert.NotNull(writing);
        Assert.Equal(defers, isDeferred);
    }

    [Fact]
    public async Task A_failed_pull_is_no_longer_reported_while_its_retry_arrives()
    {
        var target = Target.Nodes.Leader.Services.GetRequiredService<MoveContext>();
        var pullCount = 0;
        OnSending = request =>
        {
            if (request.Type == ShardRequest.Types.Kind.Pull && pullCount++ == 0)
            {
                throw new MoveException("The link is down.");
            }
        };

        var adding = await AddUntilAsync(response => response.Rows is not null);

        Assert.Null(target.Problem);
        await ResumeAsync(adding);
    }

    protected override void ConfigureSource(IServiceCollection services) => ChangeContext(
        services,
        context => context with
        {
            Time = _sourceTime,
            Send = (request, cancellationToken) =>
            {
                Interlocked.Increment(ref _offerCount);
                return context.Send(request, cancellationToken);
            },
        });

    protected override void ConfigureTarget(IServiceCollection services)
    {
        base.ConfigureTarget(services);
        services.AddSingleton(_ => new HttpMessageInvoker(new SlowLink()));
        services.AddSingleton(provider => new NodeClient(provider.GetRequiredService<HttpMessageInvoker>())
        {
            Credentials = new("Bearer", TestShard.Secret),
            OperationTimeout = TimeSpan.FromSeconds(1),
        });
    }

    private sealed class SlowLink() : DelegatingHandler(NodeClient.CreateHandler(null))
    {
        private const int PieceBytes = 60_000;

        private static readonly TimeSpan PieceInterval = TimeSpan.FromMilliseconds(20);

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            var response = await base.SendAsync(request, cancellationToken);
            if (response.Content.Headers.ContentLength > PieceBytes)
            {
                var pipe = new Pipe();
                _ = CopyAsync(await response.Content.ReadAsStreamAsync(cancellationToken), pipe.Writer);
                response.Content = new StreamContent(pipe.Reader.AsStream());
            }

            return response;
        }

        // After a failure, the reader times out.
        private static async Task CopyAsync(Stream body, PipeWriter writer)
        {
            await using var owned = body;
            var piece = new byte[PieceBytes];
            while (await body.ReadAtLeastAsync(piece, PieceBytes, throwOnEndOfStream: false) is > 0 and var count
                && !(await writer.WriteAsync(piece.AsMemory(0, count))).IsCompleted)
            {
                await Task.Delay(PieceInterval);
            }

            await writer.CompleteAsync();
        }
    }
}
