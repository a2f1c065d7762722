using System.IO.Pipelines;
using KvStore.Node.Redis;
using KvStore.Resp;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Tests what becomes of a command whose client has disconnected.</summary>
[Collection(FlushableCluster.Name)]
public sealed class DisconnectionTests(FlushableCluster cluster)
{
    [Fact]
    public async Task A_failed_send_ends_the_running_command_and_waits_for_it()
    {
        var server = cluster.Nodes.Leader.Services.GetRequiredService<RedisServer>();
        var output = new Pipe();
        var transport = new DefaultConnectionContext { Transport = new Pipes(new Pipe().Reader, output.Writer) };
        using var account = server.Memory.Open(() => "", () => { });
        transport.Features.Set(account);
        using var ticket = server.Admission.Enter(transport);
        var connection = new RedisConnection(transport, server, id: 0);
        connection.Replies.Add(Reply.Ok);
        await output.Reader.CompleteAsync();
        var reply = new TaskCompletionSource<Reply>();

        var executing = connection.ExecuteInOrderAsync((_, _) => reply.Task, request: default).AsTask();

        Assert.False(executing.IsCompleted);
        Assert.True(connection.IsKilled);
        reply.SetException(new InvalidOperationException());
        await Assert.ThrowsAsync<IOException>(() => executing);
    }

    private sealed record Pipes(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
