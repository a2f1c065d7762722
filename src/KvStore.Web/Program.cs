using KvStore.Client;
using KvStore.ServiceDefaults;
using KvStore.Web;

if (args is [HealthCheckCommand.Name])
{
    return HealthCheckCommand.Run(WebApp.DefaultPort, Console.Error);
}

return await ProgramRunner.RunAsync("cluster page", RunAsync, e => e is SettingsException, Console.Error);

async Task RunAsync()
{
    await using var app = WebApp.Build(args);
    await app.RunServicesAsync();
}
