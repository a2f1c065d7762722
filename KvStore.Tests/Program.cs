using KvStore.Tests.Simulation;

if (args is ["simulate", .. var rest])
{
    return SimulateCommand.Run(rest);
}

Console.Error.WriteLine($"Usage: dotnet run --project KvStore.Tests -- simulate {SimulateCommand.Arguments}");
return 1;
