using System.Net;
using KvStore.Client;
using KvStore.Node.Peers;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Sharding;

/// <summary>The order in which another shard gets the messages of a publisher that moves to the next leader.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class MessageOrderTests
{
    [Fact]
    public async Task A_new_leader_waits_for_the_messages_that_its_predecessor_has_yet_to_send()
    {
        using var link = new HeldMessages();
        await using var source = new TestShard("shard1", size: 3, link.Install);
        await using var target = new TestShard("shard2");
        await TestShard.StartAllAsync(source, target);
        using var subscriber = await target.Primary.ConnectRedisAsync();
        using var publisher = await source.Primary.ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE news");
        var successor = source.Nodes["follower1"];
        await successor.WaitForHealthAsync(HttpStatusCode.OK);

        await publisher.ExecuteAsync("PUBLISH news 1");
        await publisher.ExecuteAsync("PUBLISH news 2");
        await source.Nodes.TransferLeadershipAsync(successor);
        await publisher.ExecuteAsync("PUBLISH news 3");

        // A message that does not wait has long arrived after these round trips.
        for (var i = 0; i < 20; i++)
        {
            await publisher.ExecuteAsync("INCR b");
        }

        link.Release();
        var messages = await subscriber.ReadRepliesAsync(3);
        Assert.Equal("123", string.Concat(messages.Select(message => message[^1])));
    }

    /// <summary>Holds back what the first leader forwards to other shards.</summary>
    private sealed class HeldMessages : DelegatingHandler
    {
        private readonly TaskCompletionSource _released = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public void Install(IServiceCollection services) => services.AddSingleton(provider =>
        {
            InnerHandler = provider.GetRequiredService<NodeHttpClient>();
            return new NodeClient(new HttpMessageInvoker(this, disposeHandler: false))
            {
                Credentials = new("Bearer", TestShard.Secret),
                StatusTimeout = Eventually.Deadline,
            };
        });

        public void Release() => _released.SetResult();

        protected override async Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken)
        {
            if (request.RequestUri!.AbsolutePath == "/admin/shard/messages")
            {
                await _released.Task.WaitAsync(cancellationToken);
            }

            return await base.SendAsync(request, cancellationToken);
        }
    }
}
