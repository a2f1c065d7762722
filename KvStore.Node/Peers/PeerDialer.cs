using System.IO.Pipelines;
using System.Net;
using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Security.Authentication;
using KvStore.Client;
using KvStore.Node.Configuration;
using KvStore.Node.Integrity;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Peers;

/// <summary>Dials every member to which there is no connection.</summary>
internal sealed class PeerDialer(
    NodeOptions options,
    NodeStatus nodeStatus,
    PeerDirectory peers,
    PeerConnectionManager connections,
    Handshaker handshaker,
    StoreSupervisor supervisor,
    NodeHttpClient http,
    PeerIpCache ips,
    TimeProvider time,
    ILogger<PeerConnectionManager> logger)
{
    private static readonly TimeSpan ReconnectInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan ConnectedInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan HintConnectTimeout = TimeSpan.FromSeconds(1);

    // A node that is starting on a busy machine can take several seconds to respond.
    private static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Dials until the connections are closed for good, and then waits for those that it has opened.</summary>
    public async Task KeepConnectedAsync()
    {
        List<Task> dials = [];
        while (!connections.Closing.IsCancellationRequested)
        {
            var changed = peers.Changed;
            dials.RemoveAll(static dial => dial.IsCompleted);
            foreach (var peer in peers.Members)
            {
                if (peer.Slot.TryBeginDial() is { } claim)
                {
                    dials.Add(Task.Run(() => DialAsync(peer, claim)));
                }
            }

            await changed.WaitAsync(ReconnectInterval, time, connections.Closing)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
            ips.SaveIfChanged();
            var disconnected = connections.Disconnected;
            if (peers.Members.All(static peer => peer.Connection is not null))
            {
                await Task.WhenAny(changed, disconnected, Task.Delay(ConnectedInterval, time, connections.Closing))
                    .ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            }
        }

        await Task.WhenAll(dials);
    }

    // Connects to a peer, and runs the connection until it closes.
    private async Task DialAsync(RemoteNode peer, ConnectionSlot.Claim claim)
    {
        using var abandoned = CancellationTokenSource.CreateLinkedTokenSource(connections.Closing, claim.Replaced);
        try
        {
            var (stream, pipe, handshake) = await ConnectAsync(peer, claim, abandoned.Token);
            await using (stream)
            {
                await connections.RunAsync(peer, claim, handshake, pipe ?? new StreamPipe(stream));
            }
        }
        catch (Exception e)
        {
            if (!abandoned.IsCancellationRequested)
            {
                RecordDialFailure(peer, e);
            }
        }
        finally
        {
            peer.Slot.Release(claim);
        }
    }

    /// <summary>Connects to a peer and performs the handshake.</summary>
    /// <returns>
    /// The upgraded connection, the socket beneath it if that can be used directly, and the peer's handshake.
    /// </returns>
    /// <exception cref="HandshakeRefusedException">The two nodes are misconfigured or incompatible.</exception>
    private async Task<(Stream Stream, IDuplexPipe? Pipe, Handshake Handshake)> ConnectAsync(
        RemoteNode peer, ConnectionSlot.Claim claim, CancellationToken abandoned)
    {
        if (connections.IsolationReason is { } reason)
        {
            throw new IOException(reason);
        }

        var address = peer.Address ?? throw new HandshakeRefusedException(
            $"The address of {peer.Id} is unknown: list it in NODES.");
        var resolved = await http.ResolveAsync(address, abandoned);
        peer.ResolvedAddress = resolved;
        if (ips.GetHint(peer) is { } hint)
        {
            try
            {
                // With TLS, the certificate identifies the node before the request is sent.
                var endpoint = new IPEndPoint(hint, resolved.Port);
                if (resolved.Scheme == Uri.UriSchemeHttps || await IsPeerAtAsync(peer, endpoint, abandoned))
                {
                    return await AttemptAsync(endpoint);
                }
            }
            catch (Exception e) when (IsExpectedFailure(e) && !abandoned.IsCancellationRequested)
            {
                // The host name decides, and its error is the one to report.
            }
        }

        return await AttemptAsync(new DnsEndPoint(resolved.IdnHost, resolved.Port));

        async Task<(Stream, IDuplexPipe?, Handshake)> AttemptAsync(EndPoint endpoint)
        {
            var isHint = endpoint is IPEndPoint;
            using var timeout = CancellationTokenSource.CreateLinkedTokenSource(abandoned);
            timeout.CancelAfter(HandshakeTimeout);
            var connectTimeout = isHint ? HintConnectTimeout : NodeHttpClient.ConnectTimeout;
            var stream = await NodeHttpClient.ConnectAsync(endpoint, connections.Poller, connectTimeout, timeout.Token);
            var ip = TcpStreams.GetRemoteIp(stream);
            if (resolved.Scheme == Uri.UriSchemeHttps && options.Certificates is { } certificates)
            {
                stream = await certificates.ConnectAsync(
                    stream, peer.Id, address.Host, PeerConnectionManager.Protocol, timeout.Token);
            }

            using var request = CreateUpgradeRequest(peer, resolved);
            if (!peer.Slot.TryBeginRequest(claim))
            {
                await stream.DisposeAsync();
                throw new OperationCanceledException(claim.Replaced);
            }

            var pipe = TcpStreams.PrepareUpgrade(stream);
            var response = await NodeHttpClient.SendAsync(request, stream, timeout.Token);
            try
            {
                var handshake = await ReadResponseAsync(peer, response, timeout.Token);
                if (isHint && handshake.ClusterId != nodeStatus.Current.ClusterId)
                {
                    throw new IOException($"{endpoint} belongs to another cluster now.");
                }

                peer.Slot.CompleteDial(claim, handshake.ProcessId, handshake.Sequence);
                handshaker.Apply(peer, handshake, ip);
                return (await response.Content.ReadAsStreamAsync(timeout.Token), pipe, handshake);
            }
            catch
            {
                response.Dispose();
                throw;
            }
        }
    }

    // The upgrade request carries the cluster secret, and an unrelated service may have the IP address by now. This
    // request has no credentials.
    private async Task<bool> IsPeerAtAsync(RemoteNode peer, IPEndPoint endpoint, CancellationToken cancellationToken)
    {
        using var invoker = new HttpMessageInvoker(http, disposeHandler: false);
        var client = new NodeClient(invoker) { SuppressesTracing = true };
        var info = await client.GetInfoAsync(new Uri($"http://{endpoint}"), isLoadBalancer: false, cancellationToken);
        return info.Id == peer.Id && info.ClusterId == nodeStatus.Current.ClusterId;
    }

    private HttpRequestMessage CreateUpgradeRequest(RemoteNode peer, Uri address)
    {
        var request = new HttpRequestMessage(HttpMethod.Get, new Uri(address, PeerConnectionManager.Path));
        if (options.PeerToken is { } token)
        {
            request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", token);
        }

        request.Headers.Connection.Add("Upgrade");
        request.Headers.Upgrade.Add(ProductHeaderValue.Parse(PeerConnectionManager.Protocol));
        foreach (var (name, value) in handshaker.Create(peer).ToHeaders())
        {
            request.Headers.Add(name, value);
        }

        return request;
    }

    private async Task<Handshake> ReadResponseAsync(
        RemoteNode peer, HttpResponseMessage response, CancellationToken cancellationToken)
    {
        if (response.StatusCode != HttpStatusCode.SwitchingProtocols)
        {
            var detail = (await NodeException.ReadAsync(response, cancellationToken)).Message;
            if (response.StatusCode == HttpStatusCode.Gone)
            {
                nodeStatus.Replacement = detail;
            }

            if (response.Headers.Contains(Handshake.SuccessorHeader))
            {
                Retire(detail);
            }

            var error = $"{peer.ResolvedAddress} refused the connection: {detail}";
            var isTransient = response.StatusCode >= HttpStatusCode.InternalServerError;
            throw isTransient ? new IOException(error) : new HandshakeRefusedException(error);
        }

        var handshake = Handshake.Read(name => response.Headers.TryGetValues(name, out var all) ? all.First() : null);
        var reason = handshaker.ValidateFormat(handshake, peer.Id) ?? handshaker.ValidateCluster(handshake, peer.Id);
        return reason is null ? handshake : throw new HandshakeRefusedException(reason);
    }

    private void Retire(string reason)
    {
        connections.Isolate(TimeSpan.FromDays(1)); // It must not help to elect a leader while it stops.
        try
        {
            RetirementMarker.Write(options.DataDirectory, reason);
            supervisor.RequestReopen(); // That fails now, and the process exits with the reason.
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            ProcessExit.FailFast(
                options.NodeId, $"its cluster has a successor, which it cannot record. {reason} {e.Message}");
        }
    }

    private static bool IsExpectedFailure(Exception e) =>
        e is HandshakeRefusedException or NodeException or OperationCanceledException || NodeClient.IsNetworkFailure(e);

    private void RecordDialFailure(RemoteNode peer, Exception e)
    {
        var address = peer.ResolvedAddress ?? peer.Address;
        var (error, isRefusal) = e switch
        {
            // A container's host name disappears while it is stopped. Only a name that never resolved is misconfigured.
            SocketException
            {
                SocketErrorCode: SocketError.HostNotFound or SocketError.TryAgain or SocketError.NoData,
            } =>
                ($"The address of {peer.Id}, {address?.Authority}, cannot be resolved: correct it, or start that node.",
                !peer.WasConnected),
            SocketException socketError =>
                ($"{new SocketException((int)socketError.SocketErrorCode).Message} ({address?.Authority})", false),

            // A connection that breaks during the TLS handshake says nothing about the certificates.
            AuthenticationException { InnerException: IOException } => (e.Message, false),
            HttpRequestException { InnerException: AuthenticationException tlsError } => (tlsError.Message, true),
            OperationCanceledException =>
                ($"{address} did not respond within {HandshakeTimeout.TotalSeconds:0} s.", false),
            _ => (e.Message, e is HandshakeRefusedException or AuthenticationException),
        };
        if (peer.RecordDialFailure(error, isRefusal) && isRefusal)
        {
            logger.PeerConnectionRefused(peer.Id, error);
        }

        if (!IsExpectedFailure(e))
        {
            logger.PeerConnectFailed(peer.Id, e);
        }
    }

    private sealed class HandshakeRefusedException(string message) : Exception(message);
}
