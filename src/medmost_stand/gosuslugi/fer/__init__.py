"""A simulator of КУ ФЭР, the SOAP hub for «Запись к врачу». It uses the publicly known method names."""
