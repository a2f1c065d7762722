using System.Net;
using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text.Json;
using KvStore.Cli.Infrastructure;
using KvStore.Client.Api;
using KvStore.Client.Configuration;

namespace KvStore.Cli.Cluster;

/// <summary>Calls the HTTP API of a cluster. Every method reports failure as a <see cref="CliException"/>.</summary>
internal sealed class ClusterClient : IDisposable
{
    private const string SecretHint = """
        Set CLUSTER_SECRET or CLUSTER_SECRET_FILE to the value that the nodes use. To find it:
          Aspire AppHost: dotnet user-secrets list --project KvStore.AppHost (Parameters:cluster-secret)
          Docker Compose: docker compose exec -T leader cat /secret/cluster-secret
        If the nodes have a password but no secret, set REDIS_PASSWORD instead.
        """;

    // Well above the leader's own limits: the write timeout for the configuration entry, plus 15 s for the transfer.
    private static readonly TimeSpan TransferTimeout = TimeSpan.FromMinutes(1);

    private static readonly JsonSerializerOptions JsonOptions = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
    };

    private readonly Uri[] _addresses;
    private readonly TimeSpan _timeout;
    private readonly bool _hasCertificates;
    private readonly HttpClient _http;

    /// <param name="addresses">The nodes to try, in order of preference.</param>
    /// <param name="certificates">The TLS configuration, or null to use the system's trust store.</param>
    /// <param name="timeout">How long to wait for each node's status.</param>
    public ClusterClient(Uri[] addresses, Certificates? certificates, TimeSpan timeout)
    {
        _addresses = addresses;
        _timeout = timeout;
        _hasCertificates = certificates is not null;

        // Node addresses are internal. An HTTP proxy usually cannot reach them, and must not see the cluster secret.
        var handler = new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false };
        if (certificates is not null)
        {
            handler.ConnectCallback = certificates.ConnectAsync;
        }

        _http = new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan };
    }

    /// <summary>The addresses that the operator gave, in order of preference.</summary>
    public IReadOnlyList<Uri> Addresses => _addresses;

    /// <summary>Queries the given addresses in parallel, and then every member that they advertise.</summary>
    public async Task<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken)
    {
        var probes = await ProbeAllAsync(_addresses, cancellationToken);
        var first = probes.Select(probe => probe.Response).FirstOrDefault(response => response is not null)
            ?? throw NoNodeResponded(probes);

        var builder = new ClusterStatusBuilder(first);
        var tried = _addresses.ToHashSet();
        while (probes.Length > 0)
        {
            foreach (var response in probes.Select(probe => probe.Response).OfType<NodeResponse>())
            {
                builder.Add(response);
            }

            var untried = builder.GetMissingAddresses().Except(tried).ToArray();
            tried.UnionWith(untried);
            probes = await ProbeAllAsync(untried, cancellationToken);
        }

        return builder.Build();
    }

    /// <summary>Returns the first of the given addresses at which a node responds, preferably a voter.</summary>
    public async Task<NodeResponse> FindNodeAsync(CancellationToken cancellationToken)
    {
        var probes = new List<Probe>();
        foreach (var address in _addresses)
        {
            var probe = await ProbeAsync(address, cancellationToken);
            if (probe.Response is { IsVoter: true })
            {
                return probe.Response;
            }

            probes.Add(probe);
        }

        return probes.Find(probe => probe.Response is not null)?.Response ?? throw NoNodeResponded(probes);
    }

    /// <summary>Makes a node the preferred leader, and returns when it has become the leader.</summary>
    public async Task TransferLeadershipAsync(
        Uri leader, string targetId, AuthenticationHeaderValue? credentials, CancellationToken cancellationToken)
    {
        const string Advice = "The transfer may still complete. Run 'kvstore status' to check.";
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(TransferTimeout);
        try
        {
            var url = new Uri(leader, $"/admin/handover/{Uri.EscapeDataString(targetId)}");
            using var response = await SendAdminRequestAsync(HttpMethod.Post, url, credentials, deadline.Token);
        }
        catch (HttpRequestException e)
        {
            throw new CliException($"The request to the leader failed: {Describe(e)}. {Advice}", e);
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new CliException($"The leader did not respond within {TransferTimeout.TotalSeconds} s. {Advice}", e);
        }
    }

    /// <summary>Streams a snapshot from a node. There is no timeout, because the size is unbounded.</summary>
    public async Task DownloadSnapshotAsync(
        Uri node, AuthenticationHeaderValue? credentials, Stream destination, CancellationToken cancellationToken)
    {
        try
        {
            var url = new Uri(node, "/admin/snapshot");
            using var response = await SendAdminRequestAsync(HttpMethod.Get, url, credentials, cancellationToken);
            await response.Content.CopyToAsync(destination, cancellationToken);
        }
        catch (HttpRequestException e)
        {
            throw new CliException($"The download from {node.Authority} failed: {Describe(e)}. Try again.", e);
        }
    }

    /// <summary>Has the leader add a snapshot to its backups. There is no timeout: the size is unbounded.</summary>
    public async Task<CreatedBackup> CreateBackupAsync(
        Uri leader, AuthenticationHeaderValue? credentials, CancellationToken cancellationToken)
    {
        try
        {
            var url = new Uri(leader, "/admin/backup");
            using var response = await SendAdminRequestAsync(HttpMethod.Post, url, credentials, cancellationToken);
            return (await response.Content.ReadFromJsonAsync<CreatedBackup>(JsonOptions, cancellationToken))!;
        }
        catch (HttpRequestException e)
        {
            throw new CliException(
                $"The request to the leader failed: {Describe(e)}. "
                + "Run 'kvstore backup list' to see whether the snapshot was completed.",
                e);
        }
    }

    /// <summary>Sends one request that reads or changes the membership. Only rejected credentials throw.</summary>
    public async Task<MembersResult> SendMembersRequestAsync(
        HttpMethod method,
        Uri url,
        object? body,
        AuthenticationHeaderValue? credentials,
        CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(_timeout); // Repeating a change is safe, and the next attempt may find a new leader.
        try
        {
            using var request = new HttpRequestMessage(method, url);
            request.Headers.Authorization = credentials;

            // HttpClient silently resends a request without content, which would hide that a removal was attempted.
            request.Content =
                method == HttpMethod.Get ? null : JsonContent.Create(body ?? new { }, options: JsonOptions);
            using var response = await _http.SendAsync(request, deadline.Token);
            if (!response.IsSuccessStatusCode)
            {
                var error = await DescribeErrorAsync(response, credentials, deadline.Token);
                return response.StatusCode == HttpStatusCode.Unauthorized
                    ? throw new CliException(error)
                    : new MembersResult(response.StatusCode, Members: null, error);
            }

            var members = url.AbsolutePath.StartsWith(MembershipClient.MembersPath, StringComparison.Ordinal)
                ? await response.Content.ReadFromJsonAsync<MembersInfo>(JsonOptions, deadline.Token)
                : null;
            return new MembersResult(response.StatusCode, members, Error: null);
        }
        catch (Exception e) when (e is HttpRequestException or IOException or SocketException)
        {
            return new MembersResult(null, null, $"The request to {url.Authority} failed: {Describe(e)}.");
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return new MembersResult(null, null, $"{url.Authority} was silent for {_timeout.TotalSeconds} s.");
        }
    }

    public void Dispose() => _http.Dispose();

    /// <summary>Requests the status of one node. A failure is part of the result.</summary>
    public async Task<Probe> ProbeAsync(Uri address, CancellationToken cancellationToken)
    {
        const string NotANode = "The server is not a KvStore node";
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(_timeout);
        try
        {
            var url = new Uri(address, "/replication");
            var info = await _http.GetFromJsonAsync<ReplicationInfo>(url, JsonOptions, deadline.Token);
            return info is { Id: not null, Role: not null }
                ? new Probe(address, new NodeResponse(address, info), Error: null)
                : new Probe(address, Response: null, NotANode);
        }
        catch (JsonException)
        {
            return new Probe(address, Response: null, NotANode);
        }
        catch (Exception e) when (e is HttpRequestException or IOException or SocketException)
        {
            return new Probe(address, Response: null, Describe(e));
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return new Probe(address, Response: null, $"No response within {_timeout.TotalSeconds} s");
        }
    }

    /// <summary>Creates the error that lists why each address failed.</summary>
    public static CliException NoNodeResponded(IEnumerable<Probe> failures)
    {
        string[] lines =
        [
            "No node responded.",
            .. failures.Select(probe => $"  {probe.Address.GetLeftPart(UriPartial.Authority)}: {probe.Error}"),
            "Start the cluster, or pass a node's HTTP address with --node (https:// if it uses TLS).",
        ];
        return new CliException(string.Join(Environment.NewLine, lines));
    }

    private Task<Probe[]> ProbeAllAsync(Uri[] addresses, CancellationToken cancellationToken) =>
        Task.WhenAll(addresses.Select(address => ProbeAsync(address, cancellationToken)));

    /// <summary>Sends a request with credentials, and returns the response only if it is a success.</summary>
    private async Task<HttpResponseMessage> SendAdminRequestAsync(
        HttpMethod method, Uri url, AuthenticationHeaderValue? credentials, CancellationToken cancellationToken)
    {
        using var request = new HttpRequestMessage(method, url);
        request.Headers.Authorization = credentials;
        var response = await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellationToken);
        if (response.IsSuccessStatusCode)
        {
            return response;
        }

        using (response)
        {
            throw new CliException(await DescribeErrorAsync(response, credentials, cancellationToken));
        }
    }

    private static async Task<string> DescribeErrorAsync(
        HttpResponseMessage response, AuthenticationHeaderValue? credentials, CancellationToken cancellationToken)
    {
        if (response.StatusCode == HttpStatusCode.Unauthorized)
        {
            var reason = credentials?.Scheme switch
            {
                null => "The cluster secret is required.",
                "Basic" => "REDIS_PASSWORD is wrong, or the cluster secret is required.",
                _ => "The cluster secret is wrong.",
            };
            return $"{reason}{Environment.NewLine}{SecretHint}";
        }

        return await ReadProblemDetailAsync(response, cancellationToken)
            ?? $"{response.RequestMessage?.RequestUri?.Authority} responded with HTTP {(int)response.StatusCode}.";
    }

    /// <summary>Returns the <c>detail</c> of an RFC 9457 problem response, or null if there is none.</summary>
    private static async Task<string?> ReadProblemDetailAsync(
        HttpResponseMessage response, CancellationToken cancellationToken)
    {
        try
        {
            var problem = await response.Content.ReadFromJsonAsync<Problem>(JsonOptions, cancellationToken);
            return problem?.Detail;
        }
        catch (JsonException)
        {
            return null;
        }
    }

    /// <summary>Explains a failed request in a phrase without a final period.</summary>
    private string Describe(Exception exception)
    {
        var description = exception switch
        {
            HttpRequestException { StatusCode: { } status } => $"The server responded with HTTP {(int)status}",
            { InnerException: AuthenticationException tls } when _hasCertificates => tls.Message,
            { InnerException: AuthenticationException tls } =>
                $"TLS handshake failed. For a private certificate authority, set TLS_CA_CERT_FILE. {tls.Message}",
            HttpRequestException { HttpRequestError: HttpRequestError.InvalidResponse } =>
                "The response is not HTTP. Use the node's HTTP port, not its Redis port",
            { InnerException: SocketException socket } => socket.Message,
            _ => (exception.InnerException ?? exception).Message,
        };
        return description.TrimEnd('.');
    }

    private sealed record Problem(string? Detail);
}
