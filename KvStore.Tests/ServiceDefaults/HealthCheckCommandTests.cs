using System.Net;
using System.Net.Sockets;
using KvStore.ServiceDefaults;

namespace KvStore.Tests.ServiceDefaults;

/// <summary>Tests <c>--health-check</c>, which a container runtime runs to probe a service.</summary>
public sealed class HealthCheckCommandTests
{
    [Theory]
    [InlineData(8000, false)]
    [InlineData(8080, false, "HTTP_PORTS=8080")]
    [InlineData(8080, false, "HTTP_PORTS=8080;8081", "ASPNETCORE_HTTP_PORTS=9000")]
    [InlineData(9000, false, "ASPNETCORE_HTTP_PORTS=9000")]
    [InlineData(7000, false, "ASPNETCORE_URLS=http://+:7000", "HTTP_PORTS=8080")]
    [InlineData(7000, false, "ASPNETCORE_URLS=http://localhost:7000/;http://localhost:7001")]
    [InlineData(8000, false, "ASPNETCORE_URLS=http://localhost")]
    [InlineData(7000, true, "URLS=https://+:7000")]
    [InlineData(8443, true, "HTTPS_PORTS=8443")]
    public void The_port_and_scheme_come_from_the_environment(int port, bool useTls, params string[] environment)
    {
        var variables = environment.Select(text => text.Split('=', 2)).ToDictionary(pair => pair[0], pair => pair[1]);

        Assert.Equal((port, useTls), HealthCheckCommand.FindPort(variables.GetValueOrDefault, defaultPort: 8000));
    }

    [Theory]
    [InlineData("HTTP/1.1 200 OK\r\n\r\n{}", 0, "")]
    [InlineData(
        "HTTP/1.1 503 Service Unavailable\r\n\r\n{\"status\":\"bad\"}",
        1,
        "503 Service Unavailable  {\"status\":\"bad\"}")]
    [InlineData("SSH-2.0-server", 1, "responded with SSH-2.0-server")]
    [InlineData("", 1, "responded with")]
    public async Task The_exit_code_is_0_only_for_status_200(string response, int exitCode, string message)
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        var error = new StringWriter();
        var check = Task.Run(() => HealthCheckCommand.Run(((IPEndPoint)listener.LocalEndpoint).Port, error));

        using (var client = await listener.AcceptTcpClientAsync(TestRun.Token))
        {
            var buffer = new byte[1000];
            var count = await client.GetStream().ReadAsync(buffer, TestRun.Token);
            var request = Encoding.ASCII.GetString(buffer, 0, count);
            Assert.StartsWith("GET /health HTTP/1.1", request, StringComparison.Ordinal);
            await client.GetStream().WriteAsync(Encoding.UTF8.GetBytes(response), TestRun.Token);
        }

        Assert.Equal(exitCode, await check);
        Assert.Contains(message, error.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void A_refused_connection_is_reported_with_its_port()
    {
        using var closedPort = new ClosedPort();
        var error = new StringWriter();

        Assert.Equal(1, HealthCheckCommand.Run(closedPort.Port, error));
        Assert.StartsWith(
            $"Unhealthy: port {closedPort.Port} did not respond", error.ToString(), StringComparison.Ordinal);
    }
}
