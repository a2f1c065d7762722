using KvStore.Client;
using KvStore.ServiceDefaults;
using KvStore.Web;
using Microsoft.Extensions.Options;

if (args is [HealthCheckCommand.Name])
{
    return HealthCheckCommand.Run(WebApp.DefaultPort, Console.Error);
}

try
{
    await using var app = WebApp.Build(args);
    await app.RunAsync();
    return 0;
}
catch (OperationCanceledException)
{
    return 0; // Shutdown was requested during startup.
}
catch (Exception e) when (e is IOException or SettingsException or OptionsValidationException)
{
    // The operator can fix these errors, and a stack trace would only bury the message.
    await Console.Error.WriteLineAsync($"The cluster page cannot start.{Environment.NewLine}{e.Message}");
    return 1;
}
