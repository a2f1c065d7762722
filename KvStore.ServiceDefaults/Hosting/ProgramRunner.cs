using System.Net.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace KvStore.ServiceDefaults;

/// <summary>Starts and stops a program's host, and turns its failures into a message and an exit code.</summary>
public static class ProgramRunner
{
    /// <summary>Runs a program, and returns 0 if it was asked to stop, or 1 if it has failed.</summary>
    /// <param name="role">What the messages call the program, such as "proxy".</param>
    /// <param name="run">Builds and runs the host, with the other methods of this class.</param>
    /// <param name="isOperatorError">Recognizes the program's own exceptions whose message says what to fix.</param>
    /// <param name="error">Receives the reason for a failure.</param>
    public static async Task<int> RunAsync(
        string role, Func<Task> run, Predicate<Exception> isOperatorError, TextWriter error)
    {
        try
        {
            await run();
            return 0;
        }
        catch (OperationCanceledException)
        {
            return 0; // The process was asked to stop during startup, or its shutdown has reached the timeout.
        }
        catch (ServiceFailedException e)
        {
            await error.WriteLineAsync($"The {role} has stopped. {e.Message}");
            return 1;
        }
        catch (InvalidDataException e) when (e.InnerException is FormatException)
        {
            // The first message names the appsettings.json, and the innermost has the position.
            await error.WriteLineAsync($"The {role} cannot start. {e.Message} {e.GetBaseException().Message}");
            return 1;
        }
        catch (Exception e) when (isOperatorError(e)
            || e is OptionsValidationException or IOException or UnauthorizedAccessException or SocketException)
        {
            // The operator can fix these errors, and a stack trace would only obscure the message.
            var errors = e is OptionsValidationException invalid
                ? string.Join(Environment.NewLine, invalid.Failures)
                : e.Message;
            await error.WriteLineAsync($"The {role} cannot start.{Environment.NewLine}{errors}");
            return 1;
        }
    }

    /// <summary>Runs a host until it is asked to stop, or one of its background services fails.</summary>
    public static async Task RunServicesAsync(this IHost host)
    {
        await host.StartServicesAsync();
        await Task.Delay(Timeout.Infinite, GetLifetime(host).ApplicationStopping)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        await host.StopServicesAsync();
    }

    /// <summary>Starts a host. If that fails, the caller only has to dispose it.</summary>
    public static async Task StartServicesAsync(this IHost host)
    {
        try
        {
            await host.StartAsync();
        }
        catch (OperationCanceledException e) when (GetServices(host).Find(HasFaulted) is { } cause)
        {
            throw new ServiceFailedException(cause, cause.ExecuteTask!.Exception!.InnerException ?? e);
        }
        catch
        {
            // Disposing cancels the services that have started. A host that is not stopping logs each as a failure.
            GetLifetime(host).StopApplication();
            throw;
        }
    }

    /// <summary>Stops a host, and throws if the failure of a background service was the reason.</summary>
    public static async Task StopServicesAsync(this IHost host)
    {
        var services = GetServices(host);
        var cause = services.Find(service => service.ExecuteTask is { IsFaulted: true } or { IsCanceled: true });
        try
        {
            await host.StopAsync();
        }
        catch (Exception e) when (cause is not null)
        {
            throw new ServiceFailedException(cause, e);
        }
        catch (Exception) when (services.Exists(HasFaulted))
        {
            // The host has logged it. A node that stops to reopen its damaged store must go on to do so.
        }
    }

    private static List<BackgroundService> GetServices(IHost host) =>
        [.. host.Services.GetServices<IHostedService>().OfType<BackgroundService>()];

    private static bool HasFaulted(BackgroundService service) => service.ExecuteTask is { IsFaulted: true };

    private static IHostApplicationLifetime GetLifetime(IHost host) =>
        host.Services.GetRequiredService<IHostApplicationLifetime>();

    // The host has logged the inner exception with its stack trace.
    private sealed class ServiceFailedException(BackgroundService service, Exception inner)
        : Exception($"Its {service.GetType().Name} has failed: {inner.Message}", inner);
}
